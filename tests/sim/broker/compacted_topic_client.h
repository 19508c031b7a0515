// A client that owns a compacted topic. It writes keys conditionally, looks them up, scans them, and consumes the topic. It is the only
// writer, so it knows what every read must return.
//
// A write without a response has an unknown outcome. Every read must then return one of the possible values.
//
// Some of these clients change their topic's settings repeatedly, and keep writing while compaction is disabled.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "flotilla/v1/consume.pb.h"
#include "tests/sim/broker/producers.h"

namespace flotilla::sim::broker {

class CompactedTopicClient final : public Client, private ProduceListener {
 public:
  explicit CompactedTopicClient(World& world) : Client(world) {}
  void Start() override;
  void Stop() override;
  std::string Waiting() const override { return missing_; }

 private:
  // The possible values of a key, by record number.
  struct Key {
    uint64_t value = 0;           // 0: none
    int64_t offset = -1;          // of `value`, when it is known
    std::set<uint64_t> maybe;     // writes with an unknown outcome that may still be applied
    std::set<uint64_t> may_come;  // the same for writes that require an absent key: they may apply whenever it is absent
    uint64_t changes = 0;         // that were asked for
    uint64_t writing = 0;         // in flight
    bool absent = false;          // ... on the condition that there is none
    bool deletes = false;
    bool looking = false;
  };
  // The state that a consumer has built.
  struct Follower {
    std::map<int32_t, int64_t> next;
    std::map<int32_t, int64_t> since_ms;
    std::map<std::string, uint64_t> table;
    bool polling = false;
  };

  void CreateTopic();
  void Work();
  void Alter(const std::string& name, const std::string& value);
  void AlterAnything();
  // Whether the error says that the topic is not compacted, and this client disabled compaction. At the end it enables compaction again.
  bool IsWithoutKeys(const v1::Error& error);
  void Change(const std::string& name, Key& key, bool may_delete);
  void Lookup(const std::string& name);
  // Checks and records an observed value of the key.
  void Learn(const std::string& name, uint64_t value, int64_t offset, const char* how);
  void Follow(Follower& follower, const std::function<void()>& then);
  void Settle();
  void ReadAnew();
  void Scan(const std::string& token, const std::map<std::string, uint64_t>& found);
  void Compare(const std::map<std::string, uint64_t>& table, const char* whose);

  void OnAnswer(uint64_t stream, v1::ProduceStreamResponse answer) override;
  void OnBroken(uint64_t stream) override;

  std::string topic_;  // its id
  int32_t partitions_ = 1;
  bool alters_ = false;
  std::map<int32_t, int64_t> ends_;  // of partitions, as acknowledgements have shown them
  std::map<std::string, Key> keys_;
  uint64_t next_value_ = 1;
  std::map<int64_t, std::string> sent_;  // by correlation
  int64_t next_correlation_ = 1;
  uint64_t stream_ = 0;
  Follower often_;
  Follower anew_;
  std::string missing_;
};

}  // namespace flotilla::sim::broker
