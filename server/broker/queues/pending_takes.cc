#include "server/broker/queues/pending_takes.h"

#include <algorithm>
#include <chrono>

#include "proto/methods.h"
#include "server/broker/coordinators/request_rules.h"
#include "server/broker/limits.h"
#include "server/broker/queues/dead_letter_writer.h"
#include "server/broker/queues/queue_notices.h"
#include "server/broker/queues/taken_jobs.h"
#include "server/coordinator/queues/settings.h"

namespace flotilla::broker {
namespace {

// The first fetches after a pause return one after the other. A Take that has just come waits this long for them to fill its response.
constexpr Duration kTakeFillWait = std::chrono::milliseconds(100);
// Many workers that take one job each need as much read-ahead as one that takes many.
constexpr size_t kReadAheadRecordsMin = 500;
constexpr Duration kIdleQueueKept = std::chrono::seconds(10);

void AddTakeNotice(v1::QueueNoticeKind kind, std::string message, v1::TakeResponse* response) {
  const auto& notices = response->notices();
  if (std::any_of(notices.begin(), notices.end(), [kind](const v1::QueueNotice& notice) { return notice.kind() == kind; })) return;
  v1::QueueNotice& notice = *response->add_notices();
  notice.set_kind(kind);
  notice.set_message(std::move(message));
}

std::optional<std::set<queues::SourceKey>> FilterOf(const v1::TakeRequest& request) {
  if (!request.has_filter()) return std::nullopt;
  std::set<queues::SourceKey> partitions;
  for (const v1::TakeFilterTopic& topic : request.filter().topics()) {
    const Uuid id = Uuid::FromText(topic.topic_id()).value_or(Uuid());
    for (const int32_t partition : topic.partitions()) partitions.insert({.topic = id, .partition = static_cast<uint32_t>(partition)});
  }
  return partitions;
}

// A response that waits for the coordinator's write.
struct UnsentTakeResponse {
  const QueueContext* context = nullptr;
  Coordinator* coordinator = nullptr;
  PendingCall call;
  std::string queue;
  std::string bytes;
  std::vector<queues::Delivery> deliveries;

  void operator()(const Status& written) {
    if (!written.ok()) return call.Fail(written);
    if (!call.cancelled()) return call.RespondBytes(std::move(bytes));
    queues::Queue* leased_from = coordinator->ready() ? coordinator->queues().Find(queue) : nullptr;
    if (leased_from == nullptr || deliveries.empty()) return;
    v1::Outcome release;
    release.set_kind(v1::OUTCOME_KIND_RELEASE);
    for (const queues::Delivery& delivery : deliveries) leased_from->Settle(delivery.receipt, release, coordinator->queue_time());
    coordinator->WriteSoon();
    context->delivery.Wake(coordinator->group(), queue);
  }
};

}  // namespace

PendingTakes::PendingTakes(const Surroundings& around, Coordinator& coordinator, std::string name)
    : around_(around),
      member_(around.context.member),
      coordinator_(coordinator),
      name_(std::move(name)),
      reader_(around.context.member, around.loader, [this] { Serve(); }) {}

void PendingTakes::Add(PendingCall call, const v1::TakeRequest& request, SettledOutcomes settled) {
  const queues::Queue& queue = *FindQueue();
  const auto [line, is_new] =
      lines_.try_emplace({.texts = {request.topics().begin(), request.topics().end()}, .partitions = FilterOf(request)});
  if (is_new) MatchTopics(queue, line->first, line->second);
  const Duration wait = RequestedWaitOf(request);
  const CoordinatorRegistry& coordinators = around_.context.coordinators;
  Take take{.line = line,
            .jobs_max = static_cast<size_t>(std::max(request.max_jobs(), 1)),
            .job_bytes_max = JobBytesMaxOf(request),
            .bytes_max = static_cast<size_t>(request.max_bytes()),
            .lease = queues::LeaseOf(request.lease_ms()),
            .concurrent = request.concurrent(),
            .as_share_group = request.as_share_group(),
            .wait_until = coordinators.WaitUntil(call, wait),
            .respond_by = coordinators.WaitUntil(call, wait + limits::kFetchGatherMax),
            .fill_until = coordinators.WaitUntil(call, kTakeFillWait),
            .end_check = wait == Duration::zero() ? reader_.CheckEnds() : 0,
            .needs_confirmation = settled.needs_confirmation,
            .removed_topics = std::move(settled.removed_topics)};
  take.response.mutable_results()->Swap(&settled.results);
  if (request.as_share_group()) *take.response.mutable_settings() = queue.settings();
  line->second.calls.insert(call);
  line->second.read_ahead = std::max({line->second.read_ahead, 2 * take.jobs_max, kReadAheadRecordsMin});
  timeouts_.emplace(take.wait_until, call);
  takes_.emplace(call, std::move(take));
  last_take_at_ = member_.time.now();
  Serve();
}

std::vector<PendingCall> PendingTakes::calls() const {
  std::vector<PendingCall> all;
  all.reserve(takes_.size());
  for (const auto& [call, take] : takes_) all.push_back(call);
  return all;
}

bool PendingTakes::idle() const { return takes_.empty() && last_take_at_ + member_.time.Ticks(kIdleQueueKept) <= member_.time.now(); }

// --- The queue and the metadata

queues::Queue* PendingTakes::FindQueue() {
  queues::Queue* queue = coordinator_.ready() ? coordinator_.queues().Find(name_) : nullptr;
  if (queue == nullptr || queue->incarnation() != incarnation_) {
    EndAll();
    incarnation_ = queue == nullptr ? 0 : queue->incarnation();
  }
  return queue;
}

void PendingTakes::FollowMetadata(queues::Queue& queue) {
  if (std::exchange(followed_version_, member_.image().version) == member_.image().version) return;
  Reauthorize();
  around_.follower.Follow(coordinator_, queue);
  reader_.ForgetRemovedSources(queue);
  for (auto& [key, line] : lines_) MatchTopics(queue, key, line);
}

void PendingTakes::MatchTopics(const queues::Queue& queue, const LineKey& key, Line& line) const {
  MatchedTopics matched = MatchQueueTopics(member_.image(), key.texts, queue.dead_letter_topic());
  line.selection = {.topics = std::move(matched.ids), .partitions = key.partitions};
  line.missing = std::move(matched.missing);
}

void PendingTakes::Reauthorize() {
  for (const PendingCall call : calls()) {
    const Caller* caller = call.caller();
    if (caller == nullptr || !member_.authorizer.Enforces(caller->principal)) continue;
    const std::vector<std::string>& texts = takes_.at(call).line->first.texts;
    v1::TakeRequest request;
    request.set_as_share_group(takes_.at(call).response.settings().share_group());
    request.set_queue(name_);
    request.mutable_topics()->Assign(texts.begin(), texts.end());
    const Status allowed = member_.authorizer.CheckCall(caller->principal, PathOf<v1::TakeRequest>(), request);
    if (allowed.ok()) continue;
    Remove(call);
    member_.executor.Post([call, allowed] { call.Fail(allowed); });
  }
}

// --- Serving

void PendingTakes::Serve() {
  queues::Queue* queue = FindQueue();
  if (queue == nullptr) return;
  const queues::Now now = coordinator_.queue_time();
  serve_next_tick_ = false;
  FollowMetadata(*queue);
  reader_.FollowTrims(*queue);
  queue->Advance(now);
  LeaseJobs(*queue, now);
  for (const auto& [key, line] : lines_) ReadAhead(*queue, line);
  if (!takes_.empty() && queue->ReadAllowance() == 0) {
    serve_next_tick_ = true;  // other queues of the coordinator may finish jobs
    if (!queue->full()) ReadOnAfterWrite();
  }
  EndTimedOut(*queue);
  if (!queue->dead_jobs().empty()) around_.dead_letters.Kick(coordinator_, *queue);
}

void PendingTakes::ServeSoon() {
  if (std::exchange(serve_posted_, true)) return;
  member_.executor.Post([weak = weak_from_this()] {
    const std::shared_ptr<PendingTakes> self = weak.lock();
    if (self == nullptr) return;
    self->serve_posted_ = false;
    self->Serve();
  });
}

void PendingTakes::ReadOnAfterWrite() {
  if (std::exchange(awaits_write_, true)) return;
  coordinator_.WhenWritten([weak = weak_from_this()](const Status& /*written*/) {
    const std::shared_ptr<PendingTakes> self = weak.lock();
    if (self == nullptr) return;
    self->awaits_write_ = false;
    self->Serve();
  });
}

void PendingTakes::LeaseJobs(queues::Queue& queue, queues::Now now) {
  std::vector<Line*> open;
  for (auto& [key, line] : lines_) {
    if (!line.calls.empty()) open.push_back(&line);
  }
  const auto came_earlier = [](const Line* a, const Line* b) { return *a->calls.begin() < *b->calls.begin(); };
  while (!open.empty() && queue.LeaseAllowance() > 0) {
    const auto first = std::min_element(open.begin(), open.end(), came_earlier);
    if (!ServeFirst(queue, **first, now) || (*first)->calls.empty()) open.erase(first);
  }
  serve_next_tick_ |= !open.empty();
}

bool PendingTakes::ServeFirst(queues::Queue& queue, Line& line, queues::Now now) {
  const PendingCall call = *line.calls.begin();
  if (call.cancelled()) {
    Remove(call);
    return true;
  }
  Take& take = takes_.at(call);
  const bool enough = reader_.Admit(queue, line.selection, std::min(take.jobs_max, queue.LeaseAllowance()), now);
  if (!enough && member_.time.now() < take.fill_until) {
    ReadAhead(queue, line);
    if (reader_.IsProbing(line.selection)) return false;
  }
  TakenJobs jobs(take.job_bytes_max, take.bytes_max);
  bool discarded = false;
  const auto offer = [this, &queue, &line, &jobs, &discarded](queues::JobId /*id*/, const queues::Job& job) {
    const queues::Source& source = queue.sources().at(job.source);
    QueueReader::Found found = reader_.FindRecord(source, job.offset, line.selection);
    if (found.offer == queues::Offer::kAccepted) found.offer = jobs.Add(source.key, std::move(found.range), found.index);
    discarded |= found.offer == queues::Offer::kDeleted || found.offer == queues::Offer::kTooLarge;
    return found.offer;
  };
  std::vector<queues::Delivery> deliveries = queue.Take({.selection = line.selection,
                                                         .jobs_max = take.jobs_max,
                                                         .lease = take.lease,
                                                         .concurrent = take.concurrent,
                                                         .bisects = take.as_share_group},
                                                        offer, now);
  if (!jobs.too_large().empty()) AddTakeNotice(v1::QUEUE_NOTICE_KIND_NOT_RECEIVABLE, jobs.too_large(), &take.response);
  ReportLostJobs(queue, take);
  if (deliveries.empty()) {
    if (!take.response.notices().empty()) StopWaiting(call, take);
    return discarded;
  }
  RecordUsage(call, jobs);
  std::string encoded = jobs.Encode(deliveries);
  Respond(call, &queue, std::move(encoded), std::move(deliveries));
  return true;
}

void PendingTakes::ReadAhead(const queues::Queue& queue, const Line& line) {
  if (!queue.full() && (queue.LeaseAllowance() > 0 || line.calls.empty())) reader_.ReadAhead(queue, line.selection, line.read_ahead);
}

// A Take that has this notice already leaves further losses to the next one.
void PendingTakes::ReportLostJobs(queues::Queue& queue, Take& take) {
  const auto& notices = take.response.notices();
  const auto is_loss = [](const v1::QueueNotice& notice) { return notice.kind() == v1::QUEUE_NOTICE_KIND_JOBS_LOST; };
  const uint64_t lost = std::any_of(notices.begin(), notices.end(), is_loss) ? 0 : queue.TakeLostCount();
  if (lost == 0) return;
  AddTakeNotice(v1::QUEUE_NOTICE_KIND_JOBS_LOST,
                "queue " + Quoted(name_) + " lost " + std::to_string(lost) + (lost == 1 ? " job" : " jobs") +
                    ": retention, a trim, compaction, an unsafe recovery or the deletion of a topic removed records before they were done",
                &take.response);
}

// The node fetches as itself, so the audit log would not show who has read the records.
void PendingTakes::RecordUsage(PendingCall call, const TakenJobs& jobs) {
  const Caller& caller = *call.caller();
  for (const auto& [topic, bytes] : jobs.BytesByTopic()) {
    if (const std::shared_ptr<Usage> usage = member_.authorizer.Use(caller, topic)) usage->read_bytes += bytes;
  }
}

void PendingTakes::Tick() {
  std::erase_if(lines_, [](const auto& line) { return line.second.calls.empty(); });
  if (takes_.empty()) return;
  const queues::Queue* queue = FindQueue();
  if (takes_.empty()) return;
  const queues::JobTable& jobs = queue->jobs();
  const auto delay = jobs.Earliest(queues::JobState::kWaitingForTime);
  const bool has_jobs = !jobs.ready().empty() || (delay && delay->first <= coordinator_.queue_time().wall_ms);
  const bool timed_out = timeouts_.begin()->first <= member_.time.now();
  if (reader_.TakeRetryDue() || has_jobs || timed_out || serve_next_tick_ || followed_version_ != member_.image().version) Serve();
}

// --- Responding

void PendingTakes::StopWaiting(PendingCall call, Take& take) {
  timeouts_.erase({take.wait_until, call});
  take.wait_until = std::min(take.wait_until, member_.time.now());
  take.respond_by = std::min(take.respond_by, member_.time.In(limits::kFetchGatherMax));
  timeouts_.emplace(take.wait_until, call);
}

// A Take without a wait still gets the jobs that were produced before it.
void PendingTakes::EndTimedOut(queues::Queue& queue) {
  const raft::Tick now = member_.time.now();
  for (auto next = timeouts_.begin(); next != timeouts_.end() && next->first <= now;) {
    const PendingCall call = (next++)->second;
    const Take& take = takes_.at(call);
    const queues::Selection& selection = take.line->second.selection;
    const bool filling = now < take.fill_until && reader_.IsProbing(selection);
    if (now >= take.respond_by || !(filling || awaits_write_ || reader_.IsLoading(selection, take.end_check))) Respond(call, &queue);
  }
}

void PendingTakes::EndAll() {
  for (const PendingCall call : calls()) Respond(call, nullptr);
  lines_.clear();
  reader_.Reset();
  followed_version_ = {};
}

PendingTakes::Take PendingTakes::Remove(PendingCall call) {
  Take take = std::move(takes_.extract(call).mapped());
  take.line->second.calls.erase(call);
  timeouts_.erase({take.wait_until, call});
  last_take_at_ = member_.time.now();
  return take;
}

void PendingTakes::Respond(PendingCall call, queues::Queue* queue, std::string jobs, std::vector<queues::Delivery> deliveries) {
  Take take = Remove(call);
  if (queue != nullptr && !call.cancelled()) {
    ReportLostJobs(*queue, take);
    AddQueueConditions(*queue, around_.dead_letters, take.response.mutable_notices());
    std::string unavailable = reader_.UnavailableText(*queue, take.line->second.selection);
    if (!unavailable.empty()) AddTakeNotice(v1::QUEUE_NOTICE_KIND_PARTITION_UNAVAILABLE, std::move(unavailable), &take.response);
  }
  if (!take.removed_topics.empty()) AddTakeNotice(v1::QUEUE_NOTICE_KIND_TOPIC_MISSING, take.removed_topics, &take.response);
  if (const std::optional<std::string>& missing = take.line->second.missing) {
    AddTakeNotice(v1::QUEUE_NOTICE_KIND_TOPIC_MISSING, MissingTopicText(*missing), &take.response);
  }
  take.response.AppendToString(&jobs);
  const bool confirm = take.needs_confirmation && deliveries.empty();
  UnsentTakeResponse unsent{.context = &around_.context,
                            .coordinator = &coordinator_,
                            .call = call,
                            .queue = name_,
                            .bytes = std::move(jobs),
                            .deliveries = std::move(deliveries)};
  if (confirm) return coordinator_.WhenConfirmed(std::move(unsent));
  coordinator_.WhenWritten(std::move(unsent));
}

}  // namespace flotilla::broker
