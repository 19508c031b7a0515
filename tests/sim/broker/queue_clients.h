// The clients of one work queue. Producers fill its topic, workers take the jobs, and an auditor reads the topics and redrives.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "flotilla/v1/queue.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "tests/sim/broker/queue_ledger.h"
#include "tests/sim/broker/transaction_client.h"

namespace flotilla::sim::broker {

class QueueClient : public TransactionClient {
 public:
  QueueClient(World& world, TransactionFacts& facts, QueueLedger& jobs) : TransactionClient(world, facts), jobs_(jobs) {}

 protected:
  static constexpr char kQueue[] = "jobs";
  static constexpr char kJobTopic[] = "queue-input";
  static constexpr char kResultTopic[] = "queue-output";  // one partition
  static constexpr char kDeadLetterTopic[] = "jobs.dead";

  QueueLedger& jobs_;
};

// Writes jobs with keys, delays and bad headers: in plain batches, and in transactions of which some abort. It sends each record once.
class JobProducer final : public QueueClient {
 public:
  using QueueClient::QueueClient;
  void Start() override;

 private:
  void Next();
  v1::ProduceRequest MakeBatch(std::vector<uint64_t>* numbers);
  void Written(const std::vector<uint64_t>& numbers, bool acknowledged);
};

// Sends every kind of outcome, with Take, Settle and Commit. It sometimes dies, or freezes beyond its lease. Some of its Takes are those
// of a gateway for a share consumer. After the faults it finishes every job.
class QueueWorker final : public QueueClient {
 public:
  using QueueClient::QueueClient;
  void Start() override { Take(); }

 private:
  struct Held {
    QueueLedger::DeliveryId id;
    v1::Outcome outcome;
    int64_t retry_not_before_ms = 0;
  };

  void Take();
  void OnJobs(const v1::TakeResponse& response, Time asked, Time lease);
  void Expire(const std::vector<Held>& held);
  void Extend(const std::vector<Held>& held);
  void Process(const std::vector<Held>& held);
  void ChooseOutcome(Held& job);
  void Commit(const std::vector<Held>& held, const v1::CommitRequest& request, bool continues);
  void Settle();
  void OnResults(const google::protobuf::RepeatedField<int>& results);

  std::vector<Held> unsettled_;  // sent again until a response comes
  // Of the last Take.
  bool is_share_consumer_ = false;
  int32_t shared_partition_ = 0;
};

// Creates the topics and the queue, and reads the input, the output and the dead letters. After the faults it redrives until all jobs
// are done.
class QueueAuditor final : public QueueClient {
 public:
  using QueueClient::QueueClient;
  void Start() override { CreateTopic(kJobTopic); }
  std::string Waiting() const override { return facts_.finished ? "" : missing_; }

 private:
  void CreateTopic(const std::string& name);
  void CreateQueue();
  void Follow(const std::string& topic, int32_t partition, int64_t offset);
  void Saw(const std::string& topic, QueueLedger::Position position, const v1::Record& record);
  void Audit();
  void OnQueue(const v1::GetQueueResponse& queue);

  std::string missing_ = "the queue does not exist";
};

}  // namespace flotilla::sim::broker
