// A group member's assignment and offsets. Turns JoinGroup responses into partitions to read, and processed records into commits.
//
//   GroupPlaces::Changes changes = places.OnJoined(answer);     // begin to read, stop reading
//   places.OnReturned(partition, next_offset);                  // to the program
//   places.Settle();                                            // it has processed them
//   for (const GroupPlaces::Commit& commit : places.ToCommit()) ...
//
// No clock, no lock, no network.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/cpp/consumer_core.h"
#include "client/cpp/group_consumer.h"
#include "flotilla/v1/group.pb.h"

namespace flotilla::client {

class GroupPlaces {
 public:
  struct Place {
    std::string topic_id;
    int64_t epoch = 0;
    int64_t position = 0;   // of the next record to return to the program
    int64_t settled = 0;    // all records before it are processed
    int64_t committed = 0;  // as the group has it
    int32_t lost_deliveries = 0;
    int64_t careful = 0;  // suspected poison records still to be returned one at a time
    bool revoked = false;
    bool let_go = false;  // release it once it is committed
    bool fenced = false;  // commits are refused, until JoinGroup says whose it is
    bool caught_up = false;
    bool paused = false;

    bool has_to_commit() const { return settled != committed && !fenced; }
  };
  struct Changes {
    std::vector<GroupPlace> assigned;  // also with another epoch: reset
    std::vector<GroupPlace> revoked;
    std::vector<GroupPlace> lost;
    // One of `lost` of which records were returned and not committed.
    std::optional<TopicPartition> lost_uncommitted = {};
    bool empty() const { return assigned.empty() && revoked.empty() && lost.empty(); }
  };
  struct Commit {
    TopicPartition partition;
    std::string topic_id;
    int64_t epoch = 0;
    int64_t offset = 0;
  };

  // `careful`: how many suspected poison records are delivered one at a time after a lost delivery.
  explicit GroupPlaces(int64_t careful) : careful_(careful) {}

  Changes OnJoined(const v1::JoinGroupResponse& answer);
  // For the next JoinGroup.
  std::vector<v1::HeldPartition> Held() const;

  // Null: the partition is not assigned.
  Place* Find(const TopicPartition& partition);
  const std::map<TopicPartition, Place>& all() const { return places_; }
  GroupPlace Describe(const TopicPartition& partition) const;

  void OnReturned(const TopicPartition& partition, int64_t next_offset);
  // Marks all returned records as processed.
  void Settle();
  void Seek(Place* place, int64_t offset);

  // The offsets that are processed and not committed.
  std::vector<Commit> ToCommit() const;
  bool HasToCommit() const;
  void OnCommitted(const std::vector<Commit>& commits);
  // Handles a fenced commit of this partition; of the whole topic with -1; of all topics with an empty `topic`. False: no commit matches.
  bool OnFenced(const std::vector<Commit>& commits, const std::string& topic, int32_t partition);
  // Drops the partitions that the application released and that are fully committed. False: there was none.
  bool Release();
  bool IsLettingGo() const;
  // Whether suspected poison records are being delivered one at a time.
  bool IsCareful() const;

 private:
  const int64_t careful_;
  std::map<TopicPartition, Place> places_;
};

}  // namespace flotilla::client
