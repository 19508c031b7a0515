// Clients that compete for one lock and write to one partition under it. Some pause while they hold the lock, and all keep writing with
// their last fencing token forever.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "tests/sim/broker/lock_client.h"

namespace flotilla::sim::broker {

struct LockFacts {
  // What a client is sure of about its present session.
  struct Standing {
    std::string session;
    bool shared = false;
    Time opened_at = 0;
    Time lives_until = 0;
    Time queued_at = 0;  // since when it has had its queue position without a break
    Time queued_until = 0;
    int64_t token = 0;  // 0: it does not hold
  };

  std::map<uint64_t, Standing> standings;  // by client
  std::map<int64_t, bool> shared;          // by token
  std::map<int64_t, int64_t> appended;     // tokens by offset
  int64_t raised = 0;
};

class Locker final : public LockClient, private ProduceListener {
 public:
  Locker(World& world, LockFacts& facts) : LockClient(world), facts_(facts), own_(facts.standings[number()]) {}
  void Start() override;
  std::string Waiting() const override { return busy_ ? "a client has not had its turn at the lock" : ""; }

 private:
  struct Append {
    int64_t token;
    int64_t raised;  // when it was sent
  };

  void OpenSession();
  void Renew();
  void AskForLock();
  void CheckGrant(int64_t token);
  void Hold(int64_t token);
  void Leave();
  // Closes the session, or waits for it to expire. Its key must be deleted then.
  void AwaitEnd(const std::string& session, bool close);
  void CheckKeyIsGone(const std::string& session);

  void CreateTopic();
  void Produce();
  void OnAnswer(uint64_t stream, v1::ProduceStreamResponse answer) override;
  void OnBroken(uint64_t stream) override;

  LockFacts& facts_;
  LockFacts::Standing& own_;
  bool busy_ = false;
  bool keeps_place_ = false;
  int64_t last_token_ = 0;
  uint64_t stream_ = 0;
  std::vector<Append> appends_;  // by correlation
};

}  // namespace flotilla::sim::broker
