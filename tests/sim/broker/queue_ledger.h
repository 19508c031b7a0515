// What the clients of one work queue have seen, and the rules that it must obey.
//
// A record of the input topic is a job. A redrive makes it a job again, so a record has one or more rounds. Each round but the last ends
// with a dead letter. The clients redrive until no letter is left, so the last round ends as done.
#pragma once

#include <compare>
#include <cstdint>
#include <limits>
#include <map>
#include <set>
#include <string>

#include "tests/sim/event_queue.h"
#include "tests/sim/verdict.h"

namespace flotilla::sim::broker {

class QueueLedger {
 public:
  static constexpr int32_t kDeliveriesMax = 3;

  struct Input {
    std::string key = {};  // empty: none
    int64_t not_before_ms = 0;
    bool bad_header = false;
    bool has_output = false;  // workers finish it with Commit
  };
  struct Position {
    int32_t partition = 0;
    int64_t offset = 0;
    auto operator<=>(const Position&) const = default;
  };
  struct DeliveryId {
    uint64_t record = 0;
    uint64_t round = 0;  // the job's number in its receipt
    int32_t delivery = 0;
  };
  struct Delivery {
    Position position = {};
    bool redriven = false;
    int32_t attempt = 1;
    Time asked = 0;  // when the Take was sent
    Time received = 0;
    Time held_until = 0;  // its lease lasts at least until then, on any clock
    int64_t wall_ms = 0;  // the latest time that any node's clock has shown
  };
  struct Letter {
    uint64_t record = 0;
    Position origin = {};
    int32_t attempts = 0;
  };
  // As in QueueCounts.
  struct Totals {
    int64_t done = 0;
    int64_t dead = 0;
  };

  QueueLedger(Verdict& verdict, bool order_by_key) : verdict_(verdict), order_by_key_(order_by_key) {}
  bool order_by_key() const { return order_by_key_; }

  // --- Producers

  // Returns the record's number.
  uint64_t Write(const Input& input);
  void Acknowledged(uint64_t record) { records_.at(record).acknowledged = true; }
  const Input& InputOf(uint64_t record) const { return records_.at(record).input; }

  // --- Workers

  // False: nobody has written the record.
  bool Delivered(const DeliveryId& id, const Delivery& delivery);
  // The worker is about to send an outcome other than EXTEND, or a Commit.
  void GivesBack(const DeliveryId& id, Time now);
  void SendsDone(const DeliveryId& id, Time now);
  void SendsReject(const DeliveryId& id, Time now);
  // The responses.
  void Done(const DeliveryId& id);
  void Retried(const DeliveryId& id, int64_t not_before_ms);
  void Extended(const DeliveryId& id, Time held_until);
  void ExtensionRefused(const DeliveryId& id, Time now);

  // --- Readers of committed records

  void SawInput(Position position, uint64_t record);
  void SawLetter(int64_t offset, const Letter& letter);
  void SawOutput(int64_t offset, uint64_t record);

  // --- The end. The queue reports that it has no job and no dead letter left.

  // What is not finished or not visible yet. Empty: nothing.
  std::string Missing(const Totals& totals) const;
  // Call when nothing is missing.
  void CheckEnd();

 private:
  static constexpr Time kNever = std::numeric_limits<Time>::max();

  struct Lease {
    Delivery delivery;
    int64_t retry_not_before_ms = 0;
    bool done = false;
  };
  struct Round {
    bool redriven = false;
    std::map<int32_t, Lease> leases = {};
    Time done_sent = kNever;
  };
  struct Record {
    Input input;
    bool acknowledged = false;
    bool reject_sent = false;
    std::set<Position> committed = {};
    std::set<Position> claimed = {};  // by deliveries and letters
    std::map<uint64_t, Round> rounds = {};
    std::set<int64_t> letters = {};
    std::set<int64_t> outputs = {};
  };

  // Null, and a violation: nobody has written it.
  Record* Find(uint64_t record);
  Lease& LeaseOf(const DeliveryId& id) { return records_.at(id.record).rounds.at(id.round).leases.at(id.delivery); }
  // Responses arrive in any order, so each event checks all deliveries of its record again.
  void CheckRounds(uint64_t number);
  void CheckLeases(uint64_t number, const Round& round);
  void CheckKeyOrder(uint64_t first, uint64_t second);

  Verdict& verdict_;
  const bool order_by_key_;
  std::map<uint64_t, Record> records_;
};

}  // namespace flotilla::sim::broker
