#include "tests/sim/broker/lockers.h"

#include <algorithm>

#include "flotilla/v1/admin.pb.h"
#include "server/coordinator/locks/limits.h"

namespace flotilla::sim::broker {
namespace {

constexpr char kLockName[] = "/workers/nightly";
constexpr char kFencedTopic[] = "fenced";
constexpr char kNoSmallerToken[] = "no smaller token passes behind a larger one";

// The clocks of machines run up to 1.3 times too fast.
constexpr Time Surely(int64_t millis) { return millis * kMillisecond * 10 / 13; }
constexpr Time kSureLife = Surely(locks::limits::kTtlMsMin);
constexpr Time kSurePlace = Surely(locks::limits::kWaiterTimeoutMs);

std::string KeyOfSession(const std::string& session) { return "/workers/alive/" + session; }

}  // namespace

void Locker::Start() {
  OpenSession();
  Renew();
  CreateTopic();
}

// --- Acquiring and releasing

void Locker::OpenSession() {
  busy_ = !stopped_;
  if (stopped_) return;
  v1::OpenSessionRequest request;
  request.set_path(kRoot);
  request.set_ttl_ms(locks::limits::kTtlMsMin);
  Call<v1::OpenSessionResponse>("OpenSession", request, [this, sent = world_.now()](const auto& outcome, const auto& opened) {
    if (!outcome.ok()) return Soon(std::bind_front(&Locker::OpenSession, this));
    own_ = {.session = opened.session(), .shared = random_.OneIn(3), .opened_at = world_.now(), .lives_until = sent + kSureLife};
    keeps_place_ = !random_.OneIn(3);
    AskForLock();
  });
}

void Locker::Renew() {
  if (busy_) world_.events().After(About(700 * kMillisecond), [this] { Renew(); });
  if (own_.session.empty()) return;
  v1::KeepAliveRequest request;
  request.set_path(kRoot);
  request.set_session(own_.session);
  Call<v1::KeepAliveResponse>("KeepAlive", request, [this, request, sent = world_.now()](const auto& outcome, const auto&) {
    if (request.session() != own_.session) return;
    if (outcome.ok()) own_.lives_until = std::max(own_.lives_until, sent + kSureLife);
    if (!Is(outcome, v1::ERROR_REASON_SESSION_NOT_FOUND) || world_.now() >= own_.lives_until) return;
    world_.verdict().Violated("a session lives for its TTL", "that of client ", number(), " has ended");
  });
}

void Locker::AskForLock() {
  v1::LockRequest request;
  request.set_name(kLockName);
  request.set_session(own_.session);
  request.set_mode(own_.shared ? v1::LOCK_MODE_SHARED : v1::LOCK_MODE_EXCLUSIVE);
  request.set_keep_place(keeps_place_);
  if (keeps_place_) request.set_max_wait_ms(200);
  Call<v1::LockResponse>("Lock", request, [this, sent = world_.now()](const auto& outcome, const auto& granted) {
    if (outcome.ok()) return Hold(granted.token());
    if (Is(outcome, v1::ERROR_REASON_SESSION_NOT_FOUND)) return Leave();
    if (keeps_place_ && Is(outcome, v1::ERROR_REASON_LOCK_HELD)) {
      if (own_.queued_until < world_.now()) own_.queued_at = world_.now();
      own_.queued_until = sent + kSurePlace;
    }
    Soon(std::bind_front(&Locker::AskForLock, this));
  });
}

void Locker::CheckGrant(int64_t token) {
  const auto [known, is_new] = facts_.shared.emplace(token, own_.shared);
  if (!is_new && !(known->second && own_.shared))
    world_.verdict().Violated("exclusive holders have tokens of their own", token, " came twice");
  // A response that was long in flight says nothing about the present.
  if (own_.lives_until <= world_.now()) return;
  if (token != facts_.shared.rbegin()->first)
    world_.verdict().Violated("tokens only grow", token, " after ", facts_.shared.rbegin()->first);
  for (const auto& [client, other] : facts_.standings) {
    if (client == number() || other.lives_until <= world_.now()) continue;
    if (other.token != 0 && other.token != token) world_.verdict().Violated("a lock excludes", token, " holds beside ", other.token);
    const bool was_ahead = other.queued_until > world_.now() && other.queued_at < own_.opened_at;
    if (was_ahead && !(other.shared && own_.shared)) world_.verdict().Violated("the queue is fair", number(), " overtook ", client);
  }
}

void Locker::Hold(int64_t token) {
  world_.tally().Add("lock granted");
  CheckGrant(token);
  own_.token = last_token_ = token;
  v1::PutRequest put;
  put.set_key(KeyOfSession(own_.session));
  put.set_session(own_.session);
  Call<v1::PutResponse>("Put", put, [](const auto&, const auto&) {});
  world_.events().After(About(600 * kMillisecond), [this] { Leave(); });
  if (random_.OneIn(2)) return;
  v1::RaiseFenceRequest raise;
  raise.set_name(kLockName);
  raise.set_token(token);
  raise.mutable_topic()->set_name(kFencedTopic);
  Call<v1::RaiseFenceResponse>("RaiseFence", raise, [this, token](const auto& outcome, const auto&) {
    if (outcome.ok()) facts_.raised = std::max(facts_.raised, token);
  });
}

void Locker::Leave() {
  const bool close = !random_.OneIn(8);
  const std::string session = std::exchange(own_.session, "");
  // A client that only stops renewing holds the lock for the rest of its TTL.
  if (close) own_ = {};
  AwaitEnd(session, close);
}

void Locker::AwaitEnd(const std::string& session, bool close) {
  const auto look = [this, session, close](const CallOutcome& outcome, const auto&) {
    if (close ? !outcome.ok() : !Is(outcome, v1::ERROR_REASON_SESSION_NOT_FOUND)) {
      return Soon(std::bind_front(&Locker::AwaitEnd, this, session, close));
    }
    if (!close) world_.tally().Add("session ran out");
    CheckKeyIsGone(session);
  };
  v1::CloseSessionRequest closing;
  closing.set_path(kRoot);
  closing.set_session(session);
  if (close) return Call<v1::CloseSessionResponse>("CloseSession", closing, look);
  // Checks whether the session exists without renewing it.
  v1::UnlockRequest probe;
  probe.set_name("/workers/never-held");
  probe.set_session(session);
  Call<v1::UnlockResponse>("Unlock", probe, look);
}

void Locker::CheckKeyIsGone(const std::string& session) {
  v1::GetRequest request;
  request.set_key(KeyOfSession(session));
  Call<v1::GetResponse>("Get", request, [this](const auto&, const auto& read) {
    if (read.has_entry()) world_.verdict().Violated("a key of a session ends with it", read.entry().key(), " is still there");
    OpenSession();
  });
}

// --- Writing under the lock

void Locker::CreateTopic() {
  if (stopped_) return;
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name(kFencedTopic);
  request.set_partition_count(1);
  request.set_replication_factor(3);
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.AdminService/CreateTopic", request.SerializeAsString(), kCallTimeout,
                            [this](const CallOutcome& outcome) {
                              const bool there = outcome.ok() || Is(outcome, v1::ERROR_REASON_TOPIC_EXISTS);
                              Soon(std::bind_front(there ? &Locker::Produce : &Locker::CreateTopic, this));
                            });
}

void Locker::Produce() {
  if (stream_ != 0 && (stopped_ || random_.OneIn(30))) world_.connections().Close(std::exchange(stream_, 0));
  if (stopped_) return;
  Soon([this] { Produce(); });
  if (last_token_ == 0) return;
  if (stream_ == 0) stream_ = world_.connections().OpenProduce(place_, AnyMachine(), *this);
  v1::ProduceRequest request;
  request.mutable_topic()->set_name(kFencedTopic);
  request.mutable_fence()->set_name(kLockName);
  request.mutable_fence()->set_token(last_token_);
  request.add_items()->mutable_batch()->mutable_records()->add_records()->set_value("under the lock");
  world_.connections().Produce(stream_, static_cast<int64_t>(appends_.size()), request, kCallTimeout);
  appends_.push_back({.token = last_token_, .raised = facts_.raised});
}

void Locker::OnAnswer(uint64_t /*stream*/, v1::ProduceStreamResponse answer) {
  if (!answer.has_response()) return;
  const Append& append = appends_.at(static_cast<size_t>(answer.correlation_id()));
  const v1::ProduceResult& result = answer.response().results(0);
  if (result.error().reason() == v1::ERROR_REASON_LOCK_FENCED) {
    world_.tally().Add("append fenced");
    const bool holds = own_.token == append.token && own_.lives_until > world_.now();
    if (holds) world_.verdict().Violated("the holder may write", "token ", append.token, " was refused");
  }
  if (result.has_error()) return;
  world_.tally().Add("appended under a lock");
  if (append.token < append.raised) world_.verdict().Violated(kNoSmallerToken, append.token, " after RaiseFence of ", append.raised);
  const auto at = facts_.appended.emplace(result.placements(0).base_offset(), append.token).first;
  const bool behind_larger = at != facts_.appended.begin() && std::prev(at)->second > append.token;
  const bool before_smaller = std::next(at) != facts_.appended.end() && std::next(at)->second < append.token;
  if (behind_larger || before_smaller) world_.verdict().Violated(kNoSmallerToken, append.token, " at offset ", at->first);
}

void Locker::OnBroken(uint64_t stream) {
  if (stream == stream_) stream_ = 0;
}

}  // namespace flotilla::sim::broker
