#include "server/broker/queues/dead_letter_writer.h"

#include <glog/logging.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "server/broker/coordinators/request_rules.h"
#include "server/broker/queues/dead_letter_batches.h"
#include "server/broker/transactions/commit_handler.h"
#include "server/broker/transactions/participants.h"

namespace flotilla::broker {
namespace {

// A round takes no further letter beyond these. With kLetterRoundsMax they bound the memory of a node.
constexpr size_t kRoundLettersMax = 1000;
constexpr size_t kRoundBytes = 4 * flotilla::limits::kMiB;
constexpr size_t kLetterRoundsMax = 16;
// Dead jobs may be far apart in their logs, and the letters that are loaded should not wait for them all.
constexpr int kRoundFetchesMax = 32;
// Creating the topic, and altering it if another queue was first.
constexpr int kRoundTopicChangesMax = 2;
constexpr Duration kLetterStepTimeout = std::chrono::seconds(10);
constexpr Duration kLetterBackoffMin = std::chrono::milliseconds(100);
constexpr Duration kLetterBackoffMax = std::chrono::seconds(5);
// A single failure is usual during an election.
constexpr int kBlockedAfterFailures = 2;
// How long a job that cannot be loaded or encoded is left out, so that it does not hold back the others.
constexpr Duration kLetterSkipTime = std::chrono::seconds(10);

// Finishes dead jobs in the batch that commits their letters.
class DeadLetterCommit final : public CommitEffect {
 public:
  struct Letters {
    std::string queue;
    uint64_t incarnation = 0;
    std::vector<queues::JobId> jobs;
    std::set<Uuid> source_topics;
    Uuid dead_letter_topic;
    uint64_t recovery = 0;
  };
  explicit DeadLetterCommit(Letters letters) : letters_(std::move(letters)) {}

  // An import, a trim or the removal of a topic may have deleted a job. Its number is never used again in this incarnation.
  Result<std::optional<v1::CommitResponse>> Check(Coordinator& coordinator) override {
    const queues::Queue* queue = coordinator.queues().Find(letters_.queue);
    const bool valid = queue != nullptr && queue->incarnation() == letters_.incarnation &&
                       std::ranges::all_of(letters_.jobs, [queue](queues::JobId id) { return queue->dead_jobs().contains(id); });
    return valid ? std::optional<v1::CommitResponse>() : std::optional(v1::CommitResponse());
  }

  void Apply(Coordinator& coordinator, const v1::CommitResponse& committed) override {
    Offset first{UINT64_MAX};
    Offset end;
    for (const auto& batch : committed.results(0).results()) {
      const Offset base{static_cast<uint64_t>(batch.placements(0).base_offset())};
      first = std::min(first, base);
      end = std::max(end, base + static_cast<uint64_t>(batch.placements(0).record_count()));
    }
    std::vector<queues::DeadLetterRange> ranges;
    ranges.reserve(letters_.source_topics.size());
    for (const Uuid& topic : letters_.source_topics) {
      ranges.push_back({.key = {.topic = topic, .dead_letter_topic = letters_.dead_letter_topic},
                        .first = first,
                        .end = end,
                        .recovery = letters_.recovery});
    }
    coordinator.queues().Find(letters_.queue)->NoteDeadLetters(letters_.jobs, ranges);
  }

 private:
  const Letters letters_;
};

}  // namespace

// Of one incarnation of a queue in one generation of its coordinator, while it has dead jobs.
struct DeadLetterWriter::Progress {
  std::string name;
  Coordinator* coordinator = nullptr;
  uint64_t generation = 0;
  uint64_t incarnation = 0;

  bool has_round = false;
  raft::Tick next_round_at = 0;
  int failures = 0;  // of consecutive rounds
  std::string failure = {};

  std::set<queues::JobId> skipped_jobs = {};
  std::set<queues::SourceKey> skipped_sources = {};
  raft::Tick skipped_until = 0;
  std::string skip_reason = {};

  // Null: the state was dropped, or the queue was deleted.
  queues::Queue* FindQueue() const {
    if (!coordinator->ready() || coordinator->generation() != generation) return nullptr;
    queues::Queue* queue = coordinator->queues().Find(name);
    return queue != nullptr && queue->incarnation() == incarnation ? queue : nullptr;
  }
  bool skips() const { return !skipped_jobs.empty() || !skipped_sources.empty(); }
  void EndSkips() {
    skipped_jobs.clear();
    skipped_sources.clear();
  }
};

struct DeadLetterWriter::Round {
  std::shared_ptr<Progress> progress;
  std::deque<DeadJob> unloaded = {};
  std::vector<DeadJob> loaded = {};
  size_t bytes = 0;
  int fetches = 0;
  int topic_changes = 0;

  // Moves the first unloaded job to `loaded`. The record is copied, because it would keep its whole batch in memory.
  void AddRecord(const JobRecord& record) {
    DeadJob& job = loaded.emplace_back(std::move(unloaded.front()));
    unloaded.pop_front();
    job.letter.partition = record.partition;
    job.letter.offset = record.offset;
    job.serialized_record = record.record.view();
    bytes += record.record.size();
  }
};

DeadLetterWriter::DeadLetterWriter(const QueueContext& context, CommitHandler& commits) : context_(context), commits_(commits) {
  commits_.set_queue_listener(std::bind_front(&QueueDelivery::Wake, &context_.delivery));
}

DeadLetterWriter::~DeadLetterWriter() { commits_.set_queue_listener({}); }

// --- Scheduling

void DeadLetterWriter::Kick(Coordinator& coordinator, queues::Queue& queue) {
  if (queue.dead_jobs().empty()) return;
  std::shared_ptr<Progress>& progress = progress_[queue.name()];
  if (progress == nullptr || progress->FindQueue() != &queue) {
    progress = std::make_shared<Progress>(Progress{
        .name = queue.name(), .coordinator = &coordinator, .generation = coordinator.generation(), .incarnation = queue.incarnation()});
  }
  if (progress->has_round || progress->next_round_at > context_.member.time.now()) return;
  progress->has_round = true;
  waiting_.push_back(std::make_shared<Round>(Round{.progress = progress}));
  StartSoon();
}

void DeadLetterWriter::StartSoon() {
  for (; !waiting_.empty() && running_ < kLetterRoundsMax; waiting_.pop_front()) {
    ++running_;
    context_.member.executor.Post([this, alive = std::weak_ptr(alive_), round = waiting_.front()] {
      if (!alive.expired()) Start(round);
    });
  }
}

void DeadLetterWriter::Finish(const RoundPtr& round, const Status& status) {
  Progress& progress = *round->progress;
  --running_;
  progress.has_round = false;
  StartSoon();
  queues::Queue* queue = progress.FindQueue();
  if (queue == nullptr) return;
  if (!status.ok()) {
    const Duration backoff = std::min(kLetterBackoffMin * (1 << std::min(progress.failures, 10)), kLetterBackoffMax);
    progress.next_round_at = context_.member.time.In(backoff);
    progress.failure = status.message();
    ++progress.failures;
    LOG_IF(WARNING, progress.failures == kBlockedAfterFailures)
        << "event=dead_letters_blocked queue=" << progress.name << " reason=\"" << status << '"';
    return;
  }
  progress.failures = 0;
  if (!progress.skips()) progress.skip_reason.clear();
  if (round->loaded.empty()) {
    progress.next_round_at = context_.member.time.In(progress.skips() ? kLetterBackoffMin * 5 : Duration::zero());
    return;
  }
  // The queue may have been full, or have stopped delivering.
  context_.delivery.Wake(progress.coordinator->group(), progress.name);
  Kick(*progress.coordinator, *queue);
}

void DeadLetterWriter::NoteSkipped(Progress& progress, std::string reason) const {
  LOG_IF(WARNING, progress.skip_reason.empty()) << "event=dead_letters_blocked queue=" << progress.name << " reason=\"" << reason << '"';
  if (!progress.skips()) progress.skipped_until = context_.member.time.In(kLetterSkipTime);
  progress.skip_reason = std::move(reason);
}

std::string DeadLetterWriter::BlockedReason(const queues::Queue& queue) const {
  const auto found = queue.dead_jobs().empty() ? progress_.end() : progress_.find(queue.name());
  if (found == progress_.end() || found->second->FindQueue() != &queue) return {};
  return found->second->failures >= kBlockedAfterFailures ? found->second->failure : found->second->skip_reason;
}

void DeadLetterWriter::OnAltered(const queues::Queue& queue) {
  const auto found = progress_.find(queue.name());
  if (found == progress_.end()) return;
  Progress& progress = *found->second;
  progress.next_round_at = 0;
  progress.failures = 0;
  progress.EndSkips();
  progress.skip_reason.clear();
}

void DeadLetterWriter::Tick() {
  std::erase_if(progress_, [](const auto& entry) {
    const queues::Queue* queue = entry.second->FindQueue();
    return queue == nullptr || (queue->dead_jobs().empty() && !entry.second->has_round);
  });
}

void DeadLetterWriter::OnDropped(GroupId group) {
  std::erase_if(progress_, [group](const auto& entry) { return entry.second->coordinator->group() == group; });
}

// --- A round

void DeadLetterWriter::Start(const RoundPtr& round) {
  Progress& progress = *round->progress;
  queues::Queue* queue = progress.FindQueue();
  if (queue == nullptr) return Finish(round, {});
  // After an unsafe recovery a job's offset may belong to another record.
  context_.delivery.FollowTopics(*progress.coordinator, *queue);
  if (progress.skipped_until <= context_.member.time.now()) progress.EndSkips();
  for (const auto& [id, error] : queue->dead_jobs()) {
    if (round->unloaded.size() == kRoundLettersMax) break;
    const queues::Job& job = *queue->jobs().Find(id);
    const queues::Source& source = queue->sources().at(job.source);
    if (progress.skipped_jobs.contains(id) || progress.skipped_sources.contains(source.key)) continue;
    DeadJob& dead = round->unloaded.emplace_back(DeadJob{.id = id, .source = source, .offset = job.offset});
    dead.letter.queue = progress.name;
    dead.letter.attempts = job.failed_attempts;
    dead.letter.error = error;
  }
  LoadRecords(round);
}

void DeadLetterWriter::LoadRecords(const RoundPtr& round) {
  while (!round->unloaded.empty() && round->bytes < kRoundBytes) {
    const DeadJob& job = round->unloaded.front();
    if (round->progress->skipped_sources.contains(job.source.key)) {
      round->unloaded.pop_front();
    } else if (const std::optional<JobRecord> cached = context_.delivery.CachedRecord(job.source, job.offset)) {
      round->AddRecord(*cached);
    } else if (round->fetches < kRoundFetchesMax) {
      ++round->fetches;
      return context_.delivery.LoadRecord(job.source, job.offset, std::bind_front(&DeadLetterWriter::OnLoaded, this, round));
    } else {
      break;
    }
  }
  round->unloaded.clear();
  PrepareTopic(round);
}

void DeadLetterWriter::OnLoaded(const RoundPtr& round, const Result<std::optional<JobRecord>>& loaded) {
  Progress& progress = *round->progress;
  queues::Queue* queue = progress.FindQueue();
  if (queue == nullptr) return Finish(round, {});
  const DeadJob& job = round->unloaded.front();
  if (!loaded.ok()) {
    // The error may name a topic that some who get the notice may not describe.
    NoteSkipped(progress, "the record of a dead job cannot be read; `flotilla cluster health` shows unavailable partitions");
    progress.skipped_sources.insert(job.source.key);
  } else if (loaded->has_value()) {
    round->AddRecord(**loaded);
  } else {
    if (queue->dead_jobs().contains(job.id)) queue->Lose(job.id);
    progress.coordinator->WriteSoon();
    context_.delivery.Wake(progress.coordinator->group(), progress.name);
    round->unloaded.pop_front();
  }
  LoadRecords(round);
}

void DeadLetterWriter::PrepareTopic(const RoundPtr& round) {
  Progress& progress = *round->progress;
  const queues::Queue* queue = progress.FindQueue();
  if (queue == nullptr) return Finish(round, {});
  const metadata::Image& image = context_.member.image();
  DeadLetterNeeds needs;
  for (DeadJob& job : round->loaded) {
    const metadata::Topic* topic = TopicInUse(image, job.source.key.topic);
    if (topic == nullptr) {
      NoteSkipped(progress, "the topic of a dead job is deleted; undelete it, or remove it from the queue");
      progress.skipped_sources.insert(job.source.key);
      continue;
    }
    job.letter.topic = topic->name;
    needs.source_topics.insert(topic->id);
    needs.record_bytes = std::max(needs.record_bytes, job.serialized_record.size());
  }
  std::erase_if(round->loaded, [&needs](const DeadJob& job) { return !needs.source_topics.contains(job.source.key.topic); });
  if (round->loaded.empty()) return Finish(round, {});

  const Result<DeadLetterTopicPlan> plan = PlanDeadLetterTopic(*queue, needs, image);
  if (!plan.ok()) return Finish(round, plan.status());
  if (const auto* target = std::get_if<DeadLetterTarget>(&*plan)) return Encode(round, *target);
  if (const auto* create = std::get_if<v1::CreateTopicRequest>(&*plan)) return ChangeTopic(round, "CreateTopic", *create);
  ChangeTopic(round, "UpdateConfig", std::get<v1::UpdateConfigRequest>(*plan));
}

// The response comes when this node's metadata has the change.
void DeadLetterWriter::ChangeTopic(const RoundPtr& round, std::string_view method, const google::protobuf::MessageLite& request) {
  if (++round->topic_changes > kRoundTopicChangesMax)
    return Finish(round, Status(Reason::kOverloaded, "the topic's settings keep changing"));
  const Caller node{.principal = "", .address = "", .deadline = context_.member.time.clock().Now() + kLetterStepTimeout};
  const auto on_changed = [this, round](const Result<std::string>& changed) {
    if (changed.ok()) return PrepareTopic(round);
    const Status& error = changed.status();
    const bool node_down = RefusalOf(error) == Refusal::kNotEnoughNodes;
    const std::string why(node_down ? "too many nodes are down; the letters are written when they are back" : error.message());
    Finish(round, Status(error.reason(), "the dead-letter topic cannot be created or altered: " + why));
  };
  context_.member.board.Begin(0, std::string("/flotilla.v1.AdminService/").append(method), request.SerializeAsString(), node, on_changed);
}

// The executor does not touch the round while the worker reads its jobs.
void DeadLetterWriter::Encode(const RoundPtr& round, const DeadLetterTarget& target) {
  const auto commit = [this, alive = std::weak_ptr(alive_), round, target](const std::shared_ptr<DeadLetterBatches>& batches) {
    if (!alive.expired()) Commit(round, target, std::move(*batches));
  };
  context_.workers.Post([executor = &context_.member.executor, round, target, commit] {
    executor->Post(std::bind_front(commit, std::make_shared<DeadLetterBatches>(EncodeDeadLetterBatches(round->loaded, target))));
  });
}

void DeadLetterWriter::Commit(const RoundPtr& round, const DeadLetterTarget& target, DeadLetterBatches batches) {
  Progress& progress = *round->progress;
  if (progress.FindQueue() == nullptr) return Finish(round, {});
  if (!batches.refused.empty()) {
    NoteSkipped(progress, std::string(batches.refusal.message()) +
                              "; raise record_bytes_max and batch_bytes_max of the dead-letter topic, up to 8 MiB");
    progress.skipped_jobs.insert(batches.refused.begin(), batches.refused.end());
  }
  if (batches.encoded.empty()) return Finish(round, {});
  DeadLetterCommit::Letters letters{
      .queue = progress.name,
      .incarnation = progress.incarnation,
      .jobs = std::move(batches.encoded),
      .source_topics = {},
      .dead_letter_topic = target.topic,
      .recovery = LastRecoveryOf(context_.member.image(), transactions::TopicPartition{.topic = target.topic, .partition = 0})};
  for (DeadJob& job : round->loaded) {
    if (std::binary_search(letters.jobs.begin(), letters.jobs.end(), job.id)) letters.source_topics.insert(job.source.key.topic);
    std::string().swap(job.serialized_record);
  }
  commits_.CommitAsNode(*progress.coordinator, std::make_shared<const internal::v1::RawCommitRequest>(std::move(batches.request)),
                        std::make_shared<DeadLetterCommit>(std::move(letters)), kLetterStepTimeout,
                        [this, round](const Result<v1::CommitResponse>& response) { Finish(round, response.status()); });
}

}  // namespace flotilla::broker
