// A client that keeps a table in a topic of its own, which keeps the newest record of each key: it changes keys on the condition that they
// are as it saw them, looks them up, lists them, and follows the topic as a reader. Nobody else writes there, so it knows what must be.
//
// Of a change without an answer it does not know whether it was done; whoever says what a key has must say one of what is possible.
//
// Some change the settings of their topic again and again, and go on writing while it does not keep keys.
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
  // What a key may have: records of ours by number.
  struct Key {
    uint64_t value = 0;           // 0: none
    int64_t offset = -1;          // of `value`, when it is known
    std::set<uint64_t> maybe;     // changes of which nothing is known, while they may still be done
    std::set<uint64_t> may_come;  // the same, of those that need a key without a record: whenever there is none they may come
    uint64_t changes = 0;         // that were asked for
    uint64_t writing = 0;         // on its way
    bool absent = false;          // ... on the condition that there is none
    bool deletes = false;
    bool looking = false;
  };
  // A table as a reader has it.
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
  // Whether the error says that the topic does not keep keys, and this client has asked for that. In the end it asks for keys again.
  bool IsWithoutKeys(const v1::Error& error);
  void Change(const std::string& name, Key& key, bool may_delete);
  void Lookup(const std::string& name);
  // Somebody says that this is what the key has.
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
