// Clients that write, read and watch a few keys of the key-value store, and their combined history.
//
// Revisions claim an order of all calls. The history is linearizable if that order agrees with real time, and every read and every
// condition saw the last change before it; so nothing has to be searched.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/broker/lock_client.h"

namespace flotilla::sim::broker {

struct KeyFacts {
  // At revision `at` the key's last change was that of revision `saw`; 0: it did not exist.
  struct Sight {
    std::string key;
    int64_t saw;
    int64_t at;
  };
  // A watch delivered these revisions as all in [first, next).
  struct Span {
    int64_t first;
    int64_t next;
    std::set<int64_t> told;
  };

  void Learn(const v1::KeyValue& change, Verdict& verdict);
  void CheckEnd(Verdict& verdict) const;

  int64_t newest = 0;                       // the highest revision in any response
  std::map<int64_t, v1::KeyValue> changes;  // by revision
  std::map<std::string, int64_t> values;    // each is written once, at this revision
  std::set<std::string> refused;            // values
  std::vector<Sight> sights;
  std::vector<Span> spans;
};

class KeyUser final : public LockClient {
 public:
  KeyUser(World& world, KeyFacts& facts) : LockClient(world), facts_(facts) {}
  void Start() override { Work(); }
  std::string Waiting() const override { return busy_ ? "a write of a small key is not answered" : ""; }

 private:
  void Work();
  void Read(const std::string& key);
  // `newest`: the revision that was known before its first attempt.
  void Write(const v1::TransactRequest& request, int64_t newest);
  void Written(const v1::TransactRequest& request, const v1::TransactResponse& response, int64_t newest);

  KeyFacts& facts_;
  std::map<std::string, int64_t> last_read_;
  uint64_t writes_ = 0;
  bool busy_ = false;
};

class KeyWatcher final : public LockClient, private ByteListener {
 public:
  KeyWatcher(World& world, KeyFacts& facts) : LockClient(world), facts_(facts) {}
  void Start() override { Work(); }
  std::string Waiting() const override { return stream_ == 0 && !behind() ? "" : "a watch has not caught up"; }

 private:
  bool behind() const { return next_ != 0 && next_ <= goal_; }
  void Work();
  void OnEvent(uint64_t stream, const std::string& event) override;
  void OnClosed(uint64_t stream) override;

  KeyFacts& facts_;
  uint64_t stream_ = 0;
  int64_t next_ = 0;
  int64_t goal_ = 0;
};

}  // namespace flotilla::sim::broker
