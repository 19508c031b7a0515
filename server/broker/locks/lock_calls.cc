#include "server/broker/locks/lock_calls.h"

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "proto/methods.h"
#include "server/broker/routing/retry.h"
#include "server/coordinator/locks/checks.h"
#include "server/coordinator/locks/keys.h"

namespace flotilla::broker {
namespace {

// Streams check their timers four times a second.
constexpr raft::Tick kStreamTicks = 5;

v1::LockRequest AsLock(const v1::CampaignRequest& campaign) {
  v1::LockRequest lock;
  lock.set_name(campaign.name());
  lock.set_session(campaign.session());
  lock.set_owner(campaign.owner());
  lock.set_claim(campaign.claim());
  lock.set_try_once(campaign.try_once());
  lock.set_max_wait_ms(campaign.max_wait_ms());
  lock.set_keep_place(campaign.keep_place());
  return lock;
}

void FillResponse(const v1::TransactResponse& done, v1::TransactResponse* response) { *response = done; }
void FillResponse(const v1::TransactResponse& done, v1::PutResponse* response) { response->set_revision(done.revision()); }
void FillResponse(const v1::TransactResponse& done, v1::DeleteResponse* response) {
  response->set_revision(done.revision());
  response->set_deleted(done.deleted_count() != 0);
}

auto& EntriesOf(v1::ListLocksResponse& page) { return *page.mutable_locks(); }
auto& EntriesOf(v1::ListRootsResponse& page) { return *page.mutable_roots(); }
std::string_view EntryName(const v1::LockState& lock) { return lock.name(); }
std::string_view EntryName(const std::string& root) { return root; }

// A page token stays if one of the coordinators has more entries.
template <typename Response>
Response MergeLockPages(int32_t page_size, const std::vector<Response>& pages) {
  Response merged;
  for (const Response& page : pages) merged.MergeFrom(page);
  auto& entries = EntriesOf(merged);
  std::sort(entries.pointer_begin(), entries.pointer_end(), [](const auto* a, const auto* b) { return EntryName(*a) < EntryName(*b); });
  if (entries.size() <= page_size) return merged;
  entries.DeleteSubrange(page_size, entries.size() - page_size);
  merged.set_next_page_token(std::string(EntryName(*entries.rbegin())));
  return merged;
}

}  // namespace

template <typename Request, typename Response>
void LockCalls::Read(const Call<Request, Response>& call, std::string_view path,
                     Result<Response> (*rule)(const locks::Store&, const Request&)) {
  if (const Status valid = locks::Check(call.request()); !valid.ok()) return call.Fail(valid);
  const auto answer_from = [this, call, rule](const locks::Store* copy) {
    copy == nullptr ? router_.Forward(call, call.parsed()) : call.Respond(rule(*copy, call.request()));
  };
  if (!call.request().stale_ok() || coordinators_.topic() == nullptr) return answer_from(nullptr);
  copies_.WithCopy(*coordinators_.GroupForPath(path), answer_from);
}

template <typename Handle>
void LockCalls::Write(const Handle& call, const v1::TransactRequest& request) {
  if (const Status valid = locks::Check(request); !valid.ok()) return call.Fail(valid);
  router_.Send(call, ShareRequest(request), [call](const Result<std::string>& answer) {
    const Result<v1::TransactResponse> done = Decoded<v1::TransactResponse>(answer);
    if (!call.request().request_id().empty() && IsUnanswered(done.status())) {
      // NO_LEADER would promise that no attempt was applied.
      return call.Fail(Refuse(Refusal::kDeadlineExceeded,
                              "the coordinator did not answer in time, and a majority of its nodes may be missing; the write "
                              "may have been applied: retry it with the same request_id"));
    }
    if (!done.ok()) return call.Fail(done.status());
    typename Handle::Response response;
    FillResponse(*done, &response);
    call.Respond(response);
  });
}

LockCalls::LockCalls(const MemberContext& member, const Surroundings& around, Random random)
    : member_(member),
      coordinators_(around.coordinators),
      random_(random),
      router_(kLockService, member.board, member.metadata, member.time),
      handler_(member, around.coordinators, router_, [this, secret = around.secret_number] { return secret ? secret() : random_.Next(); }),
      waits_(member.time.clock(), router_, random_.Fork()),
      fences_(member, router_, around.coordinators.leadership()),
      copies_(member, around.store, around.readers),
      streams_{.time = member.time, .router = router_, .options = around.streams},
      watches_(streams_) {
  // LockHandler registers the calls that are forwarded unchanged.
  router_.RegisterLocal<ListLocksCall>("ListLocks", std::bind_front(&LockCalls::ListLocks, this));
  router_.RegisterLocal<ListRootsCall>("ListRoots", std::bind_front(&LockCalls::ListRoots, this));
  Register<v1::LockRequest, v1::LockResponse>("Lock", [this](const auto& call) { waits_.Begin(call, call.request(), ""); });
  // The messages of Resign have the fields of Unlock's, and the answer of Campaign those of Lock's.
  Register<v1::UnlockRequest, v1::UnlockResponse>("Resign", [this](const auto& call) { router_.Forward(call, call.parsed()); });
  Register<v1::CampaignRequest, v1::LockResponse>(
      "Campaign", [this](const auto& call) { waits_.Begin(call, AsLock(call.request()), call.request().value()); });
  Register<v1::GetRequest, v1::GetResponse>("Get", [this](const auto& call) { Read(call, call.request().key(), locks::Get); });
  Register<v1::RangeRequest, v1::RangeResponse>("Range", [this](const auto& call) { Read(call, call.request().prefix(), locks::Range); });
  Register<v1::PutRequest, v1::PutResponse>("Put", [this](const auto& call) { Write(call, locks::AsTransaction(call.request())); });
  Register<v1::DeleteRequest, v1::DeleteResponse>("Delete",
                                                  [this](const auto& call) { Write(call, locks::AsTransaction(call.request())); });
  Register<v1::TransactRequest, v1::TransactResponse>("Transact", [this](const auto& call) { Write(call, call.request()); });
}

void LockCalls::ListLocks(const ListLocksCall& call) {
  if (const Status valid = locks::Check(call.request()); !valid.ok()) return call.Fail(valid);
  internal::v1::ListOwnLocksRequest own;
  *own.mutable_list() = call.request();
  router_.ListAll(call, own, locks::IsEveryRoot(own.list().prefix()) ? metadata::kCoordinatorPartitions : 1,
                  std::bind_front(MergeLockPages<v1::ListLocksResponse>, locks::PageSizeOf(own.list())));
}

void LockCalls::ListRoots(const ListRootsCall& call) {
  if (const Status valid = locks::Check(call.request()); !valid.ok()) return call.Fail(valid);
  internal::v1::ListOwnRootsRequest own;
  *own.mutable_list() = call.request();
  router_.ListAll(call, own, metadata::kCoordinatorPartitions,
                  std::bind_front(MergeLockPages<v1::ListRootsResponse>, locks::PageSizeOf(own.list())));
}

std::unique_ptr<ByteStream> LockCalls::OpenStream(std::string_view method, const std::string& request, const Caller& caller,
                                                  ByteSink& sink) {
  std::unique_ptr<LockStream> stream;
  if (method == PathOf<v1::WatchRequest>()) stream = watches_.NewWatch(sink);
  if (method == PathOf<v1::ObserveLeaderRequest>()) stream = NewLeaderStream(streams_, sink);
  if (method == PathOf<v1::KeepAliveStreamRequest>()) stream = NewKeepAliveStream(streams_, sink, caller.principal);
  if (stream == nullptr) {
    sink.OnEnd(Refuse(Refusal::kUnsupported, "this broker has no stream " + Quoted(method)));
    return nullptr;
  }
  if (const Status started = stream->Start(request); !started.ok()) stream->End(started);
  return stream;
}

void LockCalls::Tick() {
  router_.Tick();
  waits_.Tick();
  handler_.Tick();
  fences_.Tick();
  copies_.Tick();
  if (member_.time.now() % kStreamTicks != 0) return;
  for (const auto& [number, stream] : streams_.open) stream->Tick();
}

void LockCalls::EndAll(const Status& why) {
  waits_.EndAll(why);
  for (const auto& [number, stream] : streams_.open) stream->End(why);
}

LockCounters LockCalls::counters() const {
  LockCounters all = handler_.counters();
  all.watches = watches_.size();
  return all;
}

}  // namespace flotilla::broker
