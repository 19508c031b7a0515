// The clients of one partition that is a copy: copiers, ordinary writers, a reader, and an operator who promotes it and fails back.
// Copiers and writers go on in every mode, so that only the broker keeps them apart.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "flotilla/v1/metadata.pb.h"
#include "tests/sim/broker/copy_ledger.h"
#include "tests/sim/broker/producers.h"

namespace flotilla::sim::broker {

struct CopyFacts {
  CopyFacts(Verdict& verdict, bool compacted) : ledger(verdict, compacted) {}

  // What a copier learns when it describes the topic.
  struct Assignment {
    size_t generation = 0;
    int32_t mode_epoch = 1;
  };

  CopyLedger ledger;
  Assignment assignment;
  int64_t trimmed_to = 0;  // the highest trim that was requested
  bool topic_exists = false;
  bool settled = false;   // the topic is a copy, and stays one
  bool finished = false;  // the final check has passed, or the cluster never supported copies
};

class CopyClient : public Client, private ProduceListener {
 public:
  CopyClient(World& world, CopyFacts& facts) : Client(world), facts_(facts), ledger_(facts.ledger) {}

 protected:
  static constexpr char kCopyTopic[] = "the-copy";
  static constexpr Time kCopyCallTimeout = 3 * kSecond;

  struct ItemOutcome {
    CallOutcome call = {.broken = true, .error = {}, .response = {}};
    int64_t base_offset = 0;
  };
  using OnOutcomes = std::function<void(const std::vector<ItemOutcome>&)>;

  static bool Is(const CallOutcome& outcome, v1::ErrorReason reason) { return outcome.error && outcome.error->reason() == reason; }
  // At any machine. `method` is like "AdminService/CreateTopic".
  void Call(const std::string& method, const google::protobuf::Message& request, std::function<void(const CallOutcome&)> then);
  // Sends each item as a request of one new stream, all in flight together. One call at a time.
  void Send(const std::vector<v1::ProduceItem>& items, OnOutcomes then);
  // Does nothing once the run is finished.
  void Soon(std::function<void()> work, Time mean = 150 * kMillisecond);
  void ExpectTransient(const CallOutcome& outcome);

  CopyFacts& facts_;
  CopyLedger& ledger_;

 private:
  void OnAnswer(uint64_t stream, v1::ProduceStreamResponse answer) override;
  void OnBroken(uint64_t stream) override;

  uint64_t stream_ = 0;  // 0: none
  std::vector<ItemOutcome> outcomes_;
  size_t unanswered_ = 0;
  OnOutcomes on_outcomes_;
};

// Creates the copy. Then it promotes it and turns it into a copy again, each time through a read-only mode with a barrier.
class CopyOperator final : public CopyClient {
 public:
  using CopyClient::CopyClient;
  void Start() override;
  std::string Waiting() const override { return facts_.settled || facts_.finished ? "" : "the mode of the copy is being changed"; }

 private:
  static v1::CopyInfo Info();
  void Rest(Time until);
  void Trim();
  void SetMode(v1::TopicMode mode, const std::function<void()>& then);
  void Barrier(const std::function<void(int64_t end)>& then);
  void OnFinalEnd(int64_t end);
  void OpenGeneration();

  int32_t mode_epoch_ = 1;  // the mode version too: each change here is one of the mode
};

class Copier final : public CopyClient {
 public:
  using CopyClient::CopyClient;
  void Start() override;

 private:
  void CopyFrom(int64_t end);
  // The item that continues at `*end`, which it advances.
  v1::ProduceItem NextItem(int64_t* end);
  void OnCopied(const std::vector<int64_t>& ends, const std::vector<ItemOutcome>& outcomes);

  CopyFacts::Assignment assignment_;  // may be stale
};

class CopyWriter final : public CopyClient {
 public:
  using CopyClient::CopyClient;
  void Start() override;
};

// Reads at random offsets. In the end it reads everything, up to the end of the source.
class CopyReader final : public CopyClient {
 public:
  using CopyClient::CopyClient;
  void Start() override { Read(0); }
  std::string Waiting() const override { return facts_.finished ? "" : "the copy has not been read up to the end of its source"; }

 private:
  void Read(int64_t offset);
  void OnFetched(int64_t offset, const FetchOutcome& outcome);

  bool final_pass_ = false;
};

}  // namespace flotilla::sim::broker
