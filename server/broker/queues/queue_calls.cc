#include "server/broker/queues/queue_calls.h"

#include <chrono>
#include <functional>
#include <string>
#include <utility>

#include "server/broker/groups/group_rules.h"
#include "server/broker/queues/dead_letter_writer.h"
#include "server/broker/queues/queue_admin.h"
#include "server/broker/queues/worker_calls.h"
#include "server/broker/queues/worker_checks.h"
#include "server/broker/routing/coordinator_router.h"
#include "server/coordinator/queues/settings.h"
#include "server/feature_levels.h"

namespace flotilla::broker {
namespace {

constexpr CoordinatorService kQueueService{.client_prefix = "/flotilla.v1.QueueService/",
                                           .peer_prefix = "/flotilla.internal.v1.QueueService/",
                                           .level = feature::kQueues.level,
                                           .feature = "a work queue"};
// If the release of a cancelled Take fails, its jobs are redelivered when their leases expire.
constexpr Duration kCancelledTakeReleaseTimeout = std::chrono::seconds(10);

template <typename Request>
const std::string& RoutedQueueOf(const Request& request) {
  if constexpr (requires { request.state(); }) {
    return request.state().queue();
  } else {
    return request.queue();
  }
}

}  // namespace

class QueueCalls::Parts {
 public:
  Parts(const MemberContext& member, const Surroundings& around);

  void Tick();
  const QueueAdmin& admin() const { return admin_; }

 private:
  template <typename Handlers, typename Request>
  using Handler = void (Handlers::*)(uint64_t call, const Request& request, Coordinator& coordinator);

  // Completes `route`, so that `handler` runs on the loaded coordinator of the request's queue.
  template <typename Request, typename Handlers>
  CoordinatorRouter::Route<Request> RouteTo(Handlers& handlers, Handler<Handlers, Request> handler,
                                            CoordinatorRouter::Route<Request> route = {});
  template <typename Request, typename Handlers>
  void Serve(Handlers* handlers, Handler<Handlers, Request> handler, uint64_t call, const Request& request);

  // These two run on the node that the client called.
  void SendTake(uint64_t call, const v1::TakeRequest& request);
  void OnTaken(uint64_t call, const std::string& queue, const std::string& principal, Result<std::string> response);

  const MemberContext member_;
  const QueueContext context_;
  CoordinatorRouter router_;
  WorkerCalls workers_;
  DeadLetterWriter dead_letters_;
  QueueAdmin admin_;
};

template <typename Request, typename Handlers>
CoordinatorRouter::Route<Request> QueueCalls::Parts::RouteTo(Handlers& handlers, Handler<Handlers, Request> handler,
                                                             CoordinatorRouter::Route<Request> route) {
  route.group = [this](const Request& request) { return context_.coordinators.GroupFor(RoutedQueueOf(request)); };
  route.serve = std::bind_front(&Parts::Serve<Request, Handlers>, this, &handlers, handler);
  if (!route.check) route.check = [](const Request& request) { return queues::CheckQueueName(RoutedQueueOf(request)); };
  return route;
}

template <typename Request, typename Handlers>
void QueueCalls::Parts::Serve(Handlers* handlers, Handler<Handlers, Request> handler, uint64_t call, const Request& request) {
  const Result<GroupId> group = context_.coordinators.GroupFor(RoutedQueueOf(request));
  if (!group.ok()) return member_.board.Fail(call, group.status());
  Coordinator& coordinator = context_.coordinators.CoordinatorOf(*group);
  if (coordinator.current()) return (handlers->*handler)(call, request, coordinator);  // saves a copy of the request
  coordinator.WhenReady([this, handlers, handler, call, request, &coordinator](const Status& ready) {
    if (!ready.ok()) return member_.board.Fail(call, ready);
    if (member_.board.CallerOf(call) != nullptr) (handlers->*handler)(call, request, coordinator);
  });
}

QueueCalls::Parts::Parts(const MemberContext& member, const Surroundings& around)
    : member_(member),
      context_{.member = member_, .coordinators = around.coordinators, .workers = around.workers, .delivery = workers_},
      router_(kQueueService, member.board, member.metadata, member.time),
      workers_(context_, dead_letters_),
      dead_letters_(context_, around.commits),
      admin_(context_, router_, dead_letters_) {
  using Create = v1::CreateQueueRequest;
  using Import = v1::ImportQueueRequest;
  router_.RegisterInternal("Take", RouteTo<v1::TakeRequest>(workers_, &WorkerCalls::Take, {.wait = RequestedWaitOf<v1::TakeRequest>}));
  member_.board.Register<v1::TakeRequest>("/flotilla.v1.QueueService/Take", {.serve = std::bind_front(&Parts::SendTake, this)});
  router_.Register("Settle", RouteTo<v1::SettleRequest>(workers_, &WorkerCalls::Settle, {.check = CheckSettleRequest}));
  router_.Register("CreateQueue", RouteTo<Create>(workers_, &WorkerCalls::Create,
                                                  {.check = CheckCreateQueueRequest,
                                                   .repeatable = [](const Create& create) { return !create.request_id().empty(); }}));
  router_.Register("GetQueue", RouteTo<v1::GetQueueRequest>(admin_, &QueueAdmin::Get));
  member_.board.Register<v1::ListQueuesRequest>("/flotilla.v1.QueueService/ListQueues",
                                                {.serve = std::bind_front(&QueueAdmin::List, &admin_)});
  router_.Register("AlterQueue", RouteTo<v1::AlterQueueRequest>(admin_, &QueueAdmin::Alter));
  router_.Register("RedriveQueue", RouteTo<v1::RedriveQueueRequest>(admin_, &QueueAdmin::Redrive));
  router_.Register("DeleteQueue", RouteTo<v1::DeleteQueueRequest>(admin_, &QueueAdmin::Delete));
  router_.Register("ExportQueue", RouteTo<v1::ExportQueueRequest>(admin_, &QueueAdmin::Export));
  router_.Register("ImportQueue",
                   RouteTo<Import>(admin_, &QueueAdmin::Import, {.repeatable = [](const Import& request) { return request.replace(); }}));
  around.coordinators.AddDropListener([this](GroupId group, const Status& why) {
    dead_letters_.OnDropped(group);
    workers_.OnDropped(group, why);
  });
}

void QueueCalls::Parts::SendTake(uint64_t call, const v1::TakeRequest& request) {
  if (const Status valid = CheckTakeRequest(request); !valid.ok()) return member_.board.Fail(call, valid);
  router_.Send(call, request, std::bind_front(&Parts::OnTaken, this, call, request.queue(), member_.board.PrincipalOf(call)));
}

// The coordinator does not learn that a client has cancelled its call, so this node gives the jobs back.
void QueueCalls::Parts::OnTaken(uint64_t call, const std::string& queue, const std::string& principal, Result<std::string> response) {
  if (!response.ok()) return member_.board.Fail(call, response.status());
  if (member_.board.CallerOf(call) != nullptr) return member_.board.AnswerBytes(call, *std::move(response));
  const Result<v1::TakeResponse> taken = Decoded<v1::TakeResponse>(response);
  if (!taken.ok() || taken->jobs().empty()) return;
  v1::SettleRequest release;
  release.set_queue(queue);
  for (const v1::Job& job : taken->jobs()) {
    v1::Outcome& outcome = *release.add_outcomes();
    outcome.set_receipt(job.receipt());
    outcome.set_kind(v1::OUTCOME_KIND_RELEASE);
  }
  router_.SendWithin(kCancelledTakeReleaseTimeout, release, [](const Result<std::string>& /*released*/) {}, principal);
}

void QueueCalls::Parts::Tick() {
  router_.Tick();
  workers_.Tick();
  dead_letters_.Tick();
  admin_.Tick();
}

QueueCalls::QueueCalls(const MemberContext& member, const Surroundings& around) : parts_(std::make_unique<Parts>(member, around)) {}
QueueCalls::~QueueCalls() = default;

void QueueCalls::Tick() { parts_->Tick(); }

const std::shared_ptr<const QueueMetrics>& QueueCalls::metrics() const { return parts_->admin().metrics(); }

}  // namespace flotilla::broker
