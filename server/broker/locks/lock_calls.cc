#include "server/broker/locks/lock_calls.h"

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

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

// `page` has the merged pages of several coordinators, and a page token if one of them has more entries.
template <typename Response>
void CutToPage(int32_t page_size, Response& page) {
  auto& entries = EntriesOf(page);
  std::sort(entries.pointer_begin(), entries.pointer_end(), [](const auto* a, const auto* b) { return EntryName(*a) < EntryName(*b); });
  if (entries.size() <= page_size) return;
  entries.DeleteSubrange(page_size, entries.size() - page_size);
  page.set_next_page_token(std::string(EntryName(*entries.rbegin())));
}

}  // namespace

template <typename Request>
void LockCalls::Register(std::string_view method, std::function<void(uint64_t, const Request&)> serve) {
  member_.board.Register<Request>(method, {.serve = std::move(serve)});
}

template <typename Request, typename Response>
void LockCalls::Read(uint64_t call, const Request& request, std::string_view path,
                     Result<Response> (*rule)(const locks::Store&, const Request&)) {
  if (const Status valid = locks::Check(request); !valid.ok()) return member_.board.Fail(call, valid);
  const auto answer_from = [this, call, request, rule](const locks::Store* copy) {
    if (copy == nullptr) return router_.Forward(call, request);
    member_.board.Answer(call, *rule(*copy, request));
  };
  if (!request.stale_ok() || coordinators_.topic() == nullptr) return answer_from(nullptr);
  copies_.WithCopy(*coordinators_.GroupForPath(path), answer_from);
}

template <typename Response>
void LockCalls::Write(uint64_t call, const v1::TransactRequest& request) {
  if (const Status valid = locks::Check(request); !valid.ok()) return member_.board.Fail(call, valid);
  const bool repeatable = !request.request_id().empty();
  const auto respond = [this, call, repeatable](const Result<std::string>& answer) {
    const Result<v1::TransactResponse> done = Decoded<v1::TransactResponse>(answer);
    if (repeatable && IsUnanswered(done.status())) {
      // NO_LEADER would promise that no attempt was applied.
      return member_.board.Fail(call,
                                Refuse(Refusal::kDeadlineExceeded,
                                       "the coordinator did not answer in time, and a majority of its nodes may be missing; the write "
                                       "may have been applied: retry it with the same request_id"));
    }
    if (!done.ok()) return member_.board.Fail(call, done.status());
    Response response;
    FillResponse(*done, &response);
    member_.board.Answer(call, response);
  };
  router_.Send(call, request, respond);
}

LockCalls::LockCalls(const MemberContext& member, const Surroundings& around, Random random)
    : member_(member),
      coordinators_(around.coordinators),
      random_(random),
      router_(kLockService, member.board, member.metadata, member.time),
      handler_(member, around.coordinators, router_, [this, secret = around.secret_number] { return secret ? secret() : random_.Next(); }),
      waits_(member.board, member.time.clock(), router_, random_.Fork()),
      fences_(member, router_, around.coordinators.leadership()),
      copies_(member, around.store, around.readers),
      streams_{.time = member.time, .router = router_, .options = around.streams},
      watches_(streams_) {
  // LockHandler registers the calls that are forwarded unchanged.
  Register<v1::ListLocksRequest>("/flotilla.v1.CoordinationService/ListLocks", std::bind_front(&LockCalls::ListLocks, this));
  Register<v1::ListRootsRequest>("/flotilla.v1.CoordinationService/ListRoots", std::bind_front(&LockCalls::ListRoots, this));
  Register<v1::LockRequest>("/flotilla.v1.CoordinationService/Lock",
                            [this](uint64_t call, const auto& lock) { waits_.Begin(call, lock, ""); });
  // The messages of Resign have the fields of Unlock's, and the answer of Campaign those of Lock's.
  Register<v1::UnlockRequest>("/flotilla.v1.CoordinationService/Resign",
                              [this](uint64_t call, const auto& unlock) { router_.Forward(call, unlock); });
  Register<v1::CampaignRequest>("/flotilla.v1.CoordinationService/Campaign",
                                [this](uint64_t call, const auto& campaign) { waits_.Begin(call, AsLock(campaign), campaign.value()); });
  Register<v1::GetRequest>("/flotilla.v1.CoordinationService/Get",
                           [this](uint64_t call, const auto& get) { Read(call, get, get.key(), locks::Get); });
  Register<v1::RangeRequest>("/flotilla.v1.CoordinationService/Range",
                             [this](uint64_t call, const auto& range) { Read(call, range, range.prefix(), locks::Range); });
  Register<v1::PutRequest>("/flotilla.v1.CoordinationService/Put",
                           [this](uint64_t call, const auto& put) { Write<v1::PutResponse>(call, locks::AsTransaction(put)); });
  Register<v1::DeleteRequest>("/flotilla.v1.CoordinationService/Delete", [this](uint64_t call, const auto& removal) {
    Write<v1::DeleteResponse>(call, locks::AsTransaction(removal));
  });
  Register<v1::TransactRequest>("/flotilla.v1.CoordinationService/Transact",
                                [this](uint64_t call, const auto& transaction) { Write<v1::TransactResponse>(call, transaction); });
}

template <typename Response, typename OwnRequest>
void LockCalls::ListAll(uint64_t call, OwnRequest own, uint32_t partitions) {
  struct Listing {
    Response page;
    uint32_t unanswered = 0;
  };
  const auto listing = std::make_shared<Listing>();
  listing->unanswered = partitions;
  const auto on_answer = [this, call, listing, page_size = locks::PageSizeOf(own.list())](const Result<std::string>& answer) {
    const Result<Response> part = Decoded<Response>(answer);
    part.ok() ? listing->page.MergeFrom(*part) : member_.board.Fail(call, part.status());
    if (--listing->unanswered != 0) return;
    CutToPage(page_size, listing->page);
    member_.board.Answer(call, listing->page);
  };
  for (uint32_t partition = 0; partition < partitions; ++partition) {
    own.set_partition(partition);
    router_.Send(call, own, on_answer);
  }
}

void LockCalls::ListLocks(uint64_t call, const v1::ListLocksRequest& request) {
  if (const Status valid = locks::Check(request); !valid.ok()) return member_.board.Fail(call, valid);
  internal::v1::ListOwnLocksRequest own;
  *own.mutable_list() = request;
  ListAll<v1::ListLocksResponse>(call, own, locks::IsEveryRoot(request.prefix()) ? metadata::kCoordinatorPartitions : 1);
}

void LockCalls::ListRoots(uint64_t call, const v1::ListRootsRequest& request) {
  if (const Status valid = locks::Check(request); !valid.ok()) return member_.board.Fail(call, valid);
  internal::v1::ListOwnRootsRequest own;
  *own.mutable_list() = request;
  ListAll<v1::ListRootsResponse>(call, own, metadata::kCoordinatorPartitions);
}

std::unique_ptr<ByteStream> LockCalls::OpenStream(std::string_view method, const std::string& request, const Caller& caller,
                                                  ByteSink& sink) {
  std::unique_ptr<LockStream> stream;
  if (method == "/flotilla.v1.CoordinationService/Watch") stream = watches_.NewWatch(sink);
  if (method == "/flotilla.v1.CoordinationService/ObserveLeader") stream = NewLeaderStream(streams_, sink);
  if (method == "/flotilla.v1.CoordinationService/KeepAliveStream") stream = NewKeepAliveStream(streams_, sink, caller.principal);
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
