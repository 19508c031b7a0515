#include "tests/sim/broker/queue_clients.h"

#include <algorithm>
#include <functional>
#include <limits>

#include "flotilla/v1/admin.pb.h"
#include "server/coordinator/queues/dead_letter.h"
#include "server/coordinator/queues/receipt.h"
#include "tests/sim/draws.h"

namespace flotilla::sim::broker {
namespace {

constexpr uint64_t kJobKeysPerPartition = 4;
// During the faults, the records whose numbers are multiples of these always fail in this way.
constexpr uint64_t kFailingJobs = 7;
constexpr uint64_t kRejectedJobs = 11;
constexpr uint64_t kPoisonJobs = 29;

// The clocks of machines run up to 1.3 times too fast.
Time SureLease(Time lease) { return lease * 10 / 13; }

}  // namespace

// --- JobProducer

void JobProducer::Start() {
  ++facts_.input_writers;
  Next();
}

void JobProducer::Next() {
  if (stopped_) {
    --facts_.input_writers;
    return;
  }
  if (!facts_.topics_exist) return Soon([this] { Next(); });
  std::vector<uint64_t> numbers;
  if (!random_.OneIn(3)) {
    const v1::ProduceRequest request = MakeBatch(&numbers);
    return Produce(request, [this, numbers](const CallOutcome& outcome) { Written(numbers, outcome.ok()); });
  }
  v1::CommitRequest request;
  *request.add_writes() = MakeBatch(&numbers);
  if (random_.OneIn(2)) {
    *request.add_writes() = MakeBatch(&numbers);
    request.mutable_writes(1)->mutable_items(0)->set_expected_next_offset(std::numeric_limits<int32_t>::max());
  }
  Call<v1::CommitResponse>("TransactionService/Commit", request,
                           [this, numbers](const auto&, const auto& response) { Written(numbers, response.committed()); });
}

v1::ProduceRequest JobProducer::MakeBatch(std::vector<uint64_t>* numbers) {
  const int32_t partition = AnyPartition();
  v1::RecordSet records;
  for (uint64_t count = random_.Between(1, 4); count > 0; --count) {
    QueueLedger::Input input{.bad_header = random_.OneIn(40), .has_output = random_.OneIn(4)};
    if (!random_.OneIn(5)) input.key = std::to_string(partition) + "-" + std::to_string(random_.Below(kJobKeysPerPartition));
    if (random_.OneIn(8)) input.not_before_ms = AnyMachine().clock().WallMillis() + About(1500);
    numbers->push_back(jobs_.Write(input));
    world_.Tell(place_, "writes record ", numbers->back(), " key=", input.key, " not_before=", input.not_before_ms);
    v1::Record& record = *records.add_records() = MakeRecord(numbers->back(), random_.Below(100));
    if (!input.key.empty()) record.set_key(input.key);
    if (input.not_before_ms == 0 && !input.bad_header) continue;
    v1::Header& header = *record.add_headers();
    header.set_key("flotilla-not-before");
    header.set_value(input.bad_header ? "soon" : std::to_string(input.not_before_ms));
  }
  v1::ProduceRequest request;
  request.mutable_topic()->set_name(kJobTopic);
  v1::ProduceItem& item = *request.add_items();
  item.set_partition(partition);
  const v1::Codec kafka = world_.swarm().upgrades ? v1::CODEC_NONE : v1::CODEC_KAFKA;
  FillBatch(records, OneOf<v1::Codec>(random_, {v1::CODEC_NONE, kafka, v1::CODEC_LZ4, v1::CODEC_ZSTD}), item.mutable_batch());
  return request;
}

void JobProducer::Written(const std::vector<uint64_t>& numbers, bool acknowledged) {
  for (const uint64_t record : numbers) {
    if (acknowledged) jobs_.Acknowledged(record);
  }
  world_.events().After(About(600 * kMillisecond), [this] { Next(); });
}

// --- QueueWorker

void QueueWorker::Take() {
  if (facts_.finished) return;
  if (!facts_.topics_exist) return Soon([this] { Take(); });
  const auto lease_ms = static_cast<int32_t>(stopped_ ? 10'000 : random_.Between(300, 5000));
  v1::TakeRequest request;
  request.set_queue(kQueue);
  request.add_topics(random_.OneIn(4) ? "queue-in*" : kJobTopic);
  request.set_max_jobs(stopped_ ? 50 : static_cast<int32_t>(random_.Between(1, 5)));
  request.set_lease_ms(lease_ms);
  request.set_max_wait_ms(static_cast<int32_t>(random_.Below(1500)));
  request.set_concurrent(random_.OneIn(4));
  is_share_consumer_ = !stopped_ && !world_.swarm().upgrades && random_.OneIn(4);
  if (is_share_consumer_) {
    request.set_as_share_group(true);
    v1::TakeFilterTopic& filtered = *request.mutable_filter()->add_topics();
    filtered.set_topic_id(facts_.job_topic_id);
    filtered.add_partitions(shared_partition_ = AnyPartition());
  }
  for (const Held& job : unsettled_) *request.add_outcomes() = job.outcome;
  Call<v1::TakeResponse>("QueueService/Take", request, [this, asked = world_.now(), lease_ms](const auto& outcome, const auto& response) {
    if (!outcome.ok()) return Retry(outcome, std::bind_front(&QueueWorker::Take, this));
    OnResults(response.results());
    OnJobs(response, asked, lease_ms * kMillisecond);
  });
}

void QueueWorker::OnJobs(const v1::TakeResponse& response, Time asked, Time lease) {
  std::vector<Held> held;
  for (const v1::Job& job : response.jobs()) {
    v1::Record record;
    record.set_value(job.value());
    const QueueLedger::DeliveryId id{
        .record = NumberIn(record), .round = queues::DecodeReceipt(job.receipt())->job.value(), .delivery = job.delivery()};
    world_.Tell(place_, "holds record ", id.record, " round=", id.round, " delivery=", id.delivery, " attempt=", job.attempt());
    world_.tally().Add(job.redriven() ? "redriven job taken" : job.suspect() ? "suspect job taken" : "job taken");
    const QueueLedger::Delivery delivery{.position = {job.partition(), job.offset()},
                                         .redriven = job.redriven(),
                                         .attempt = job.attempt(),
                                         .asked = asked,
                                         .received = world_.now(),
                                         .held_until = asked + SureLease(lease),
                                         .wall_ms = world_.LatestWallMillis()};
    if (!jobs_.Delivered(id, delivery)) return;
    if (job.topic() != kJobTopic || job.key() != jobs_.InputOf(id.record).key || (job.suspect() && response.jobs_size() > 1)) {
      world_.verdict().Violated("a job is its record, and a suspect is alone", job.ShortDebugString());
    }
    if (is_share_consumer_) world_.tally().Add("job taken by a share consumer");
    if (is_share_consumer_ && job.partition() != shared_partition_) {
      world_.verdict().Violated("a share consumer gets only the partitions that it asks for", job.ShortDebugString());
    }
    held.push_back({.id = id, .outcome = {}});
    held.back().outcome.set_receipt(job.receipt());
  }
  if (held.empty()) return Soon([this] { Take(); });
  if (stopped_) return Process(held);
  if (random_.OneIn(40) || std::ranges::any_of(held, [](const Held& job) { return job.id.record % kPoisonJobs == 0; })) {
    world_.tally().Add("queue worker died");
    if (is_share_consumer_) return Expire(held);
    return Soon([this] { Take(); });
  }
  const Time busy = random_.OneIn(15) ? About(lease) : About(20 * kMillisecond);
  world_.events().After(busy, std::bind_front(random_.OneIn(8) ? &QueueWorker::Extend : &QueueWorker::Process, this, held));
}

// As a gateway does when the connection of a share consumer closes.
void QueueWorker::Expire(const std::vector<Held>& held) {
  for (const Held& job : held) {
    unsettled_.emplace_back(job).outcome.set_kind(v1::OUTCOME_KIND_EXPIRE);
    jobs_.GivesBack(job.id, world_.now());
  }
  Settle();
}

void QueueWorker::Extend(const std::vector<Held>& held) {
  const auto lease_ms = static_cast<int32_t>(random_.Between(300, 6000));
  v1::SettleRequest request;
  request.set_queue(kQueue);
  for (const Held& job : held) {
    v1::Outcome& extension = *request.add_outcomes() = job.outcome;
    extension.set_kind(v1::OUTCOME_KIND_EXTEND);
    extension.set_lease_ms(lease_ms);
  }
  const Time held_until = world_.now() + SureLease(lease_ms * kMillisecond);
  Call<v1::SettleResponse>("QueueService/Settle", request, [=, this](const auto&, const auto& response) {
    for (int i = 0; i < response.results_size(); ++i) {
      const QueueLedger::DeliveryId& id = held.at(static_cast<size_t>(i)).id;
      const bool applied = response.results(i) == v1::OUTCOME_RESULT_APPLIED;
      world_.tally().Add(applied ? "lease extended" : "extension refused");
      applied ? jobs_.Extended(id, held_until) : jobs_.ExtensionRefused(id, world_.now());
    }
    world_.events().After(About(lease_ms * kMillisecond / 3), [this, held] { Process(held); });
  });
}

void QueueWorker::ChooseOutcome(Held& job) {
  v1::Outcome& outcome = job.outcome;
  if (!stopped_ && job.id.record % kRejectedJobs == 0) {
    outcome.set_kind(v1::OUTCOME_KIND_REJECT);
    return jobs_.SendsReject(job.id, world_.now());
  }
  if (stopped_ || (job.id.record % kFailingJobs != 0 && !random_.OneIn(6))) {
    outcome.set_kind(v1::OUTCOME_KIND_DONE);
    return jobs_.SendsDone(job.id, world_.now());
  }
  outcome.set_kind(random_.OneIn(4) ? v1::OUTCOME_KIND_RELEASE : v1::OUTCOME_KIND_RETRY);
  if (random_.OneIn(2)) outcome.set_delay_ms(static_cast<int64_t>(random_.Below(1000)));
  // A clock that jumps back gives the delay an earlier start.
  if (world_.swarm().faults.clock_jump == 0) job.retry_not_before_ms = world_.EarliestWallMillis() + outcome.delay_ms();
  jobs_.GivesBack(job.id, world_.now());
}

void QueueWorker::Process(const std::vector<Held>& held) {
  std::vector<Held> committing;
  v1::CommitRequest commit;
  commit.set_queue(kQueue);
  for (Held job : held) {
    ChooseOutcome(job);
    world_.Tell(place_, "sends ", v1::OutcomeKind_Name(job.outcome.kind()), " for record ", job.id.record, " delivery=", job.id.delivery);
    if (job.outcome.kind() != v1::OUTCOME_KIND_DONE || !jobs_.InputOf(job.id.record).has_output) {
      unsettled_.push_back(job);
      continue;
    }
    committing.push_back(job);
    commit.add_receipts(job.outcome.receipt());
    v1::ProduceRequest& write = *commit.add_writes();
    write.mutable_topic()->set_name(kResultTopic);
    *write.add_items()->mutable_batch()->mutable_records()->add_records() = MakeRecord(job.id.record, 0);
  }
  if (committing.empty()) return Settle();
  if (!stopped_ && random_.OneIn(5)) Commit(committing, commit, false);  // twice at once
  Commit(committing, commit, true);
}

void QueueWorker::Commit(const std::vector<Held>& held, const v1::CommitRequest& request, bool continues) {
  Call<v1::CommitResponse>("TransactionService/Commit", request, [=, this](const auto& outcome, const auto& response) {
    if (outcome.ok()) world_.tally().Add(response.committed() ? "jobs committed" : "commit with a stale receipt refused");
    for (const Held& job : held) {
      if (response.committed()) jobs_.Done(job.id);
    }
    if (!continues) return;
    outcome.ok() ? Settle() : Retry(outcome, std::bind_front(&QueueWorker::Commit, this, held, request, true));
  });
}

// Or leaves the outcomes to the next Take.
void QueueWorker::Settle() {
  if (unsettled_.empty() || !random_.OneIn(3)) return Take();
  v1::SettleRequest request;
  request.set_queue(kQueue);
  for (const Held& job : unsettled_) *request.add_outcomes() = job.outcome;
  Call<v1::SettleResponse>("QueueService/Settle", request, [this](const auto& outcome, const auto& response) {
    if (!outcome.ok()) return Retry(outcome, std::bind_front(&QueueWorker::Settle, this));
    OnResults(response.results());
    Take();
  });
}

void QueueWorker::OnResults(const google::protobuf::RepeatedField<int>& results) {
  const std::vector<Held> settled = std::exchange(unsettled_, {});
  if (results.size() != std::ssize(settled)) return world_.verdict().Violated("each outcome has a result", "client ", number());
  auto result = results.begin();
  for (const Held& job : settled) {
    const bool applied = *result++ == v1::OUTCOME_RESULT_APPLIED;
    world_.tally().Add(applied ? "outcome applied" : "outcome stale");
    world_.Tell(place_, "outcome of record ", job.id.record, " delivery=", job.id.delivery, applied ? " is applied" : " is stale");
    if (applied) job.outcome.kind() == v1::OUTCOME_KIND_DONE ? jobs_.Done(job.id) : jobs_.Retried(job.id, job.retry_not_before_ms);
  }
}

// --- QueueAuditor

// Until the queue exists, a call may fail because there is no cluster yet, or because its feature level is too low.
void QueueAuditor::CreateTopic(const std::string& name) {
  facts_.finished = stopped_;
  if (facts_.finished) return;
  const int32_t partitions = name == kJobTopic ? kPartitions : 1;
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name(name);
  request.set_partition_count(partitions);
  request.set_replication_factor(3);
  request.set_request_id(name);
  (*request.mutable_config())["transactions"] = "true";
  Call<v1::CreateTopicResponse>("AdminService/CreateTopic", request, [=, this](const auto& outcome, const auto& created) {
    if (!outcome.ok()) return Soon(std::bind_front(&QueueAuditor::CreateTopic, this, name));
    if (name == kJobTopic) facts_.job_topic_id = created.topic().topic().topic_id();
    for (int32_t i = 0; i < partitions; ++i) {
      world_.other_partitions.emplace_back(created.topic().topic().topic_id(), i);
      Follow(name, i, 0);
    }
    name == kJobTopic ? CreateTopic(kResultTopic) : CreateQueue();
  });
}

void QueueAuditor::CreateQueue() {
  facts_.finished = stopped_;
  if (facts_.finished) return;
  v1::CreateQueueRequest request;
  request.set_queue(kQueue);
  request.add_topics(kJobTopic);
  request.set_request_id(kQueue);
  v1::QueueSettings& settings = *request.mutable_settings();
  settings.set_order(jobs_.order_by_key() ? v1::QUEUE_ORDER_KEY : v1::QUEUE_ORDER_NONE);
  settings.set_deliveries_max(QueueLedger::kDeliveriesMax);
  settings.set_retry_delay_ms(200);
  Call<v1::CreateQueueResponse>("QueueService/CreateQueue", request, [this](const auto& outcome, const auto&) {
    if (Is(outcome, v1::ERROR_REASON_QUEUE_EXISTS)) world_.verdict().Violated("a retry with a request id is safe", outcome.ToString());
    if (!outcome.ok()) return Soon([this] { CreateQueue(); });
    facts_.topics_exist = true;
    Follow(kDeadLetterTopic, 0, 0);
    Audit();
  });
}

void QueueAuditor::Follow(const std::string& topic, int32_t partition, int64_t offset) {
  if (facts_.finished) return;
  v1::FetchRequest request;
  v1::FetchPartition& asked = *request.add_partitions();
  asked.mutable_topic()->set_name(topic);
  asked.set_partition(partition);
  asked.mutable_start()->set_offset(offset);
  world_.connections().Fetch(place_, AnyMachine(), request, kCallTimeout, [=, this](const FetchOutcome& outcome) {
    int64_t next = offset;
    for (const flotilla::broker::FetchedPartition& fetched : outcome.answer.partitions) {
      if (!fetched.status.ok()) continue;
      next = static_cast<int64_t>(fetched.next_offset.value());
      for (const partition::FetchedBatch& batch : fetched.batches) {
        const v1::RecordSet set = RecordsIn(batch.header, batch.records.view()).value_or(v1::RecordSet());
        const auto base = static_cast<int64_t>(batch.base_offset.value());
        for (int i = 0; i < set.records_size(); ++i) Saw(topic, {partition, base + i}, set.records(i));
      }
    }
    world_.events().After(About(500 * kMillisecond), [=, this] { Follow(topic, partition, next); });
  });
}

void QueueAuditor::Saw(const std::string& topic, QueueLedger::Position position, const v1::Record& record) {
  world_.Tell(place_, "sees record ", NumberIn(record), " at ", topic, '/', position.partition, ' ', position.offset);
  if (topic == kJobTopic) return jobs_.SawInput(position, NumberIn(record));
  if (topic == kResultTopic) return jobs_.SawOutput(position.offset, NumberIn(record));
  const std::optional<queues::DeadLetter> letter = queues::DecodeDeadLetter(record.SerializeAsString());
  if (!letter || letter->queue != kQueue || letter->topic != kJobTopic) {
    return world_.verdict().Violated("a dead letter names its origin", record.ShortDebugString());
  }
  world_.tally().Add("dead letter read");
  jobs_.SawLetter(position.offset, {.record = NumberIn(letter->record),
                                    .origin = {static_cast<int32_t>(letter->partition), static_cast<int64_t>(letter->offset.value())},
                                    .attempts = static_cast<int32_t>(letter->attempts)});
}

void QueueAuditor::Audit() {
  v1::GetQueueRequest request;
  request.set_queue(kQueue);
  Call<v1::GetQueueResponse>("QueueService/GetQueue", request, [this](const auto& outcome, const auto& queue) {
    if (!outcome.ok()) return Retry(outcome, std::bind_front(&QueueAuditor::Audit, this));
    OnQueue(queue);
    if (!facts_.finished) world_.events().After(About(stopped_ ? 300 * kMillisecond : 2 * kSecond), [this] { Audit(); });
  });
}

void QueueAuditor::OnQueue(const v1::GetQueueResponse& queue) {
  const v1::QueueCounts& counts = queue.counts();
  if (counts.lost_total() != 0) world_.verdict().Violated("no job is lost", queue.ShortDebugString());
  if (counts.dead() != 0 && (stopped_ || random_.OneIn(3))) {
    v1::RedriveQueueRequest request;
    request.set_queue(kQueue);
    Call<v1::RedriveQueueResponse>("QueueService/RedriveQueue", request, [](const auto&, const auto&) {});
  }
  const int64_t unfinished = counts.ready() + counts.in_flight() + counts.waiting_for_time() + counts.waiting_for_key() + counts.dead();
  if (!stopped_ || facts_.input_writers != 0 || unfinished != 0 || queue.incomplete()) {
    missing_ = "the queue is not empty: " + queue.ShortDebugString();
    return;
  }
  missing_ = jobs_.Missing({.done = counts.done_total(), .dead = counts.dead_total()});
  if (!missing_.empty()) return;
  jobs_.CheckEnd();
  world_.tally().Add("queue audited");
  facts_.finished = true;
}

}  // namespace flotilla::sim::broker
