// The base of the clients of transactions. Writers fill an input topic and a compacted topic, two groups copy the input to an output
// topic, and an auditor reads all three.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "tests/sim/broker/producers.h"
#include "tests/sim/broker/transaction_ledger.h"

namespace flotilla::sim::broker {

// What all of these clients know together.
struct TransactionFacts {
  explicit TransactionFacts(Verdict& verdict) : ledger(verdict) {}

  TransactionLedger ledger;
  std::set<std::string> keys;  // of the compacted topic
  std::string job_topic_id;    // of the work queue
  bool topics_exist = false;
  int input_writers = 0;         // that have not finished
  bool input_processed = false;  // by both groups, after the last writer has finished
  bool finished = false;         // the final checks have passed, or the cluster never supported transactions
};

class TransactionClient : public Client, private ProduceListener {
 public:
  TransactionClient(World& world, TransactionFacts& facts) : Client(world), facts_(facts), ledger_(facts.ledger) {}

 protected:
  static constexpr char kInputTopic[] = "transactions-input";
  static constexpr char kOutputTopic[] = "transactions-output";
  static constexpr char kCompactedTopic[] = "transactions-compacted";  // one partition
  static constexpr int32_t kPartitions = 2;
  static constexpr char kCommitGroup[] = "commit-group";      // uses Poll and Commit
  static constexpr char kProducerGroup[] = "producer-group";  // uses transactions of several calls
  static constexpr uint64_t kKeysPerWriter = 3;
  static constexpr Time kCallTimeout = 3 * kSecond;

  struct Fetched {
    TransactionLedger::RecordsByOffset records;
    std::map<std::string, uint64_t> values;  // the last record of each key; 0: a tombstone
    int64_t next_offset = 0;
    int64_t high_watermark = 0;
  };

  static bool Is(const CallOutcome& outcome, v1::ErrorReason reason) { return outcome.error && outcome.error->reason() == reason; }

  // At any machine. `method` is like "GroupService/Poll". The response is empty unless the outcome is OK.
  template <typename Response>
  void Call(const std::string& method, const google::protobuf::Message& request,
            std::function<void(const CallOutcome&, const Response&)> then) {
    world_.connections().Call(place_, AnyMachine(), "/flotilla.v1." + method, request.SerializeAsString(), CallTimeout(),
                              [this, method, done = std::move(then)](const CallOutcome& outcome) {
                                Response response;
                                response.ParseFromString(outcome.response);
                                world_.Tell(place_, method, ": ", outcome.ToString());
                                done(outcome, response);
                              });
  }
  // Sends a request of one item on a stream of its own.
  void Produce(const v1::ProduceRequest& request, std::function<void(const CallOutcome&)> then);
  // Reads committed records, and checks them against the ledger. Nothing: the fetch failed.
  void Fetch(const TransactionLedger::TopicPartition& partition, int64_t offset, std::function<void(const std::optional<Fetched>&)> then);
  // Looks up a key of the compacted topic, and checks the result against the ledger.
  void Lookup(const std::string& key, std::function<void(bool succeeded)> then);

  void Soon(std::function<void()> work) { world_.events().After(About(150 * kMillisecond), std::move(work)); }
  // Backs off after a failed call. A permanent error violates a rule.
  void Retry(const CallOutcome& outcome, std::function<void()> again);

  // Each notes one record in the ledger, and returns its request.
  v1::ProduceRequest Write(uint64_t transaction, const TransactionLedger::Record& record);
  v1::ProduceRequest WriteOutput(uint64_t transaction, const std::string& group, uint64_t input);
  v1::ProduceRequest WriteOwnKey(uint64_t transaction);
  std::string AnyOwnKey();
  int32_t AnyPartition() { return static_cast<int32_t>(random_.Below(kPartitions)); }

  TransactionFacts& facts_;
  TransactionLedger& ledger_;

 private:
  // A slow disk may commit five entries a second. Concurrent Commits would all time out, and their retries would keep it overloaded.
  Time CallTimeout() const { return world_.healed && world_.swarm().sick_disks != SickDisks::kNone ? 4 * kCallTimeout : kCallTimeout; }
  void OnAnswer(uint64_t stream, v1::ProduceStreamResponse answer) override;
  void OnBroken(uint64_t stream) override { EndProduce(stream, {.broken = true, .error = {}, .response = {}}); }
  void EndProduce(uint64_t stream, const CallOutcome& outcome);

  std::map<uint64_t, std::function<void(const CallOutcome&)>> in_flight_;  // by stream
};

}  // namespace flotilla::sim::broker
