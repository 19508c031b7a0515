#include "tests/sim/broker/key_users.h"

#include <algorithm>

namespace flotilla::sim::broker {
namespace {

constexpr char kKeyPrefix[] = "/workers/keys/";
constexpr char kLinearizable[] = "small keys are linearizable";
constexpr char kEveryChangeOnce[] = "a watch tells every change once, in order";

}  // namespace

void KeyFacts::Learn(const v1::KeyValue& change, Verdict& verdict) {
  newest = std::max(newest, change.revision());
  const v1::KeyValue& known = changes.emplace(change.revision(), change).first->second;
  if (known.key() != change.key() || known.value() != change.value()) {
    verdict.Violated(kLinearizable, "revision ", change.revision(), " is '", known.value(), "' and '", change.value(), "'");
  }
  if (!change.deleted() && values.emplace(change.value(), change.revision()).first->second != change.revision()) {
    verdict.Violated(kLinearizable, change.value(), " was written twice");
  }
}

void KeyFacts::CheckEnd(Verdict& verdict) const {
  for (const std::string& value : refused) {
    if (values.contains(value)) verdict.Violated(kLinearizable, value, " was refused, and written");
  }
  for (const Sight& sight : sights) {
    const auto last = std::find_if(std::make_reverse_iterator(changes.upper_bound(sight.at)), changes.rend(),
                                   [&sight](const auto& change) { return change.second.key() == sight.key; });
    const int64_t there = last == changes.rend() || last->second.deleted() ? 0 : last->first;
    if (there != sight.saw)
      verdict.Violated(kLinearizable, "at ", sight.at, ' ', sight.key, " was seen as of ", sight.saw, ", not ", there);
  }
  for (const Span& span : spans) {
    for (auto at = changes.lower_bound(span.first); at != changes.end() && at->first < span.next; ++at) {
      if (!span.told.contains(at->first)) verdict.Violated(kEveryChangeOnce, "revision ", at->first, " was left out");
    }
  }
}

// --- Writes and reads

void KeyUser::Work() {
  busy_ = !stopped_;
  if (stopped_) return;
  // Some keys rest for long, so that their rows have to be written again.
  const std::string key = kKeyPrefix + std::to_string(random_.Below(random_.OneIn(5) ? 20 : 2));
  if (random_.OneIn(2)) return Read(key);
  const std::string id = std::to_string(number()) + "." + std::to_string(++writes_);
  v1::TransactRequest request;
  v1::KeyWrite& write = *request.add_writes();
  write.set_key(key);
  write.set_remove(random_.OneIn(5));
  if (!write.remove()) write.set_value(id);
  // A delete leaves no value to read, so it is retried until its revision is known.
  if (write.remove() || random_.OneIn(2)) request.set_request_id(id);
  if (!write.remove() && random_.OneIn(2)) {
    request.add_conditions()->set_key(key);
    request.mutable_conditions(0)->set_revision(last_read_[key]);
  }
  Write(request, facts_.newest);
}

void KeyUser::Read(const std::string& key) {
  v1::GetRequest request;
  request.set_key(key);
  request.set_stale_ok(random_.OneIn(4));
  Call<v1::GetResponse>("Get", request,
                        [this, key, newest = request.stale_ok() ? 0 : facts_.newest](const auto& outcome, const auto& read) {
                          Soon(std::bind_front(&KeyUser::Work, this));
                          if (!outcome.ok()) return;
                          if (read.revision() < newest)
                            world_.verdict().Violated(kLinearizable, "a read at ", read.revision(), " after ", newest, " was told");
                          if (read.has_entry()) facts_.Learn(read.entry(), world_.verdict());
                          last_read_[key] = read.entry().revision();
                          facts_.sights.push_back({.key = key, .saw = read.entry().revision(), .at = read.revision()});
                        });
}

void KeyUser::Write(const v1::TransactRequest& request, int64_t newest) {
  Call<v1::TransactResponse>("Transact", request, [this, request, newest](const CallOutcome& outcome, const auto& response) {
    const bool decided = outcome.ok() || Is(outcome, v1::ERROR_REASON_REVISION_MISMATCH) || Is(outcome, v1::ERROR_REASON_UNSUPPORTED);
    if (!decided && !request.request_id().empty()) return Soon(std::bind_front(&KeyUser::Write, this, request, newest));
    if (outcome.ok()) Written(request, response, newest);
    if (outcome.nothing_done() && request.request_id().empty()) facts_.refused.insert(request.writes(0).value());
    Soon(std::bind_front(&KeyUser::Work, this));
  });
}

void KeyUser::Written(const v1::TransactRequest& request, const v1::TransactResponse& response, int64_t newest) {
  const v1::KeyWrite& write = request.writes(0);
  if (write.remove() && response.deleted_count() == 0)
    return facts_.sights.push_back({.key = write.key(), .saw = 0, .at = response.revision()});
  world_.tally().Add("small key written");
  if (response.revision() <= newest)
    world_.verdict().Violated(kLinearizable, "a write at ", response.revision(), " after ", newest, " was told");
  v1::KeyValue change;
  change.set_key(write.key());
  change.set_value(write.value());
  change.set_deleted(write.remove());
  change.set_revision(response.revision());
  facts_.Learn(change, world_.verdict());
  for (const v1::KeyExpectation& condition : request.conditions()) {
    facts_.sights.push_back({.key = condition.key(), .saw = condition.revision(), .at = response.revision() - 1});
  }
}

// --- Watches

void KeyWatcher::Work() {
  if (!stopped_) goal_ = facts_.newest;
  const bool done = stopped_ && !behind();
  if (stream_ != 0 && (done || random_.OneIn(10))) {
    world_.connections().Close(std::exchange(stream_, 0));
  } else if (stream_ == 0 && !done) {
    v1::WatchRequest request;
    request.set_prefix(kKeyPrefix);
    request.set_start_revision(next_);
    stream_ = world_.connections().Open(place_, AnyMachine(), "/flotilla.v1.CoordinationService/Watch", request.SerializeAsString(), *this);
  }
  if (!done) world_.events().After(About(500 * kMillisecond), [this] { Work(); });
}

void KeyWatcher::OnEvent(uint64_t stream, const std::string& event) {
  v1::WatchResponse news;
  if (stream != stream_ || !news.ParseFromString(event)) return;
  if (news.starts_over()) world_.tally().Add("watch began anew");
  for (const v1::KeyValue& entry : news.state()) {
    facts_.Learn(entry, world_.verdict());
    facts_.sights.push_back({.key = entry.key(), .saw = entry.revision(), .at = news.next_revision() - 1});
  }
  KeyFacts::Span span{.first = next_, .next = news.next_revision(), .told = {}};
  for (const v1::KeyValue& change : news.changes()) {
    world_.tally().Add("change of a key watched");
    if (change.revision() < next_) world_.verdict().Violated(kEveryChangeOnce, "revision ", change.revision(), " came at ", next_);
    next_ = change.revision() + 1;
    span.told.insert(change.revision());
    facts_.Learn(change, world_.verdict());
  }
  if (news.next_revision() < next_) world_.verdict().Violated(kEveryChangeOnce, "it goes back from ", next_, " to ", news.next_revision());
  next_ = news.next_revision();
  if (span.first != 0 && !news.starts_over()) facts_.spans.push_back(std::move(span));
}

void KeyWatcher::OnClosed(uint64_t stream) {
  if (stream == stream_) stream_ = 0;
}

}  // namespace flotilla::sim::broker
