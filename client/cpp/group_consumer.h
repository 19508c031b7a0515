// Reads topics together with others: the members of a group share the partitions, and the cluster keeps how far the group is.
//
//   Result<std::unique_ptr<GroupConsumer>> consumer = GroupConsumer::Open(client, {.group = "billing", .topics = {"orders"}});
//   while (running) {
//     Result<FetchedMessage> records = (*consumer)->Next(std::chrono::seconds(1));
//     if (!records.ok()) return records.error();
//     for (RecordCursor cursor(*records); cursor.Next();) Handle(cursor.key(), cursor.value());
//   }
//   return (*consumer)->Close();
//
// What Next has returned counts as dealt with once Next is called again, or Close, and is committed soon after. Who leaves the loop in
// another way, by an exception for example, gets the last records again: every record is handled at least once.
//
// The session goes on while records are handled, on a thread of the consumer's own. A handler that hangs is noticed after `handling_max`.
//
// Next, Run and Close: one thread, and that is where the callbacks come. Everything else: any.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "client/cpp/client.h"
#include "client/cpp/consumer.h"
#include "client/cpp/error.h"
#include "client/cpp/record_cursor.h"

namespace flotilla::client {

// How far the group is in a partition of this member.
struct GroupPlace {
  std::string topic;
  int32_t partition = 0;
  int64_t offset = 0;  // of the next record
  // So many members went away with this record in hand, as far as that is known. It comes alone then: if it kills its workers, Seek
  // behind it.
  int32_t lost_deliveries = 0;
};

// Something that somebody should know, and that ends nothing.
struct GroupNotice {
  // With the numbers of flotilla.v1.PollNoticeKind.
  enum class Kind {
    kOther = 0,            // read the message
    kTrimmed = 1,          // records from `offset` to `next_offset` were trimmed away before the group had them
    kNotReceivable = 2,    // the record at `offset` is too large for this client; the partition waits for a Seek
    kLogCut = 3,           // the log lost its end, and the group goes on at `next_offset`
    kNothingAssigned = 4,  // others have all partitions
    kTopicMissing = 5,     // no topic has this name yet
    kWaiting = 100,        // the client's own: the member has been waiting for partitions or for the cluster for a few seconds
  };
  Kind kind = Kind::kOther;
  std::string topic;
  int32_t partition = 0;
  int64_t offset = 0;
  int64_t next_offset = 0;
  std::string message;
};

struct GroupConsumerOptions {
  std::string group;
  // Names, or beginnings of names followed by "*". Topics that match later join in.
  std::vector<std::string> topics;
  // Where the group begins in partitions in which it has no place yet. An offset is refused, because partitions differ.
  StartAt start = {};
  // Names a place in the group that outlives the process: who starts with the same name within the session gets the same partitions, and
  // no others are moved. Such a member does not leave the group when it closes.
  std::string instance = {};
  // How long the process may be frozen or cut off until others get its partitions. 5 seconds or more.
  Duration session = std::chrono::seconds(30);
  // How long the program may go without Next or StoreOffset. After that others get them, and the commit of this member is refused.
  Duration handling_max = std::chrono::minutes(5);
  // Records that Next returns at a time, all of one partition.
  int64_t records_max = 500;
  // Bytes that are fetched ahead of Next, all partitions together.
  size_t buffer_bytes = size_t{4} << 20;
  // Off: only Commit and StoreOffset commit.
  bool auto_commit = true;
  // How soon what was dealt with is committed: what a process that dies has to repeat.
  Duration commit_every = std::chrono::seconds(1);
  // Check every batch against its checksum.
  bool verify_checksum = true;
  // After so long without the group's coordinator, or without any broker that serves the records, Next says why. 0: it goes on for ever.
  Duration give_up_after = std::chrono::seconds(30);

  // These partitions are this member's, and Next returns their records from here on: the place to Seek.
  std::function<void(const std::vector<GroupPlace>&)> on_assigned = {};
  // Another member is to have these partitions. They are this member's until the callback returns: the time to Commit, and to bring to an
  // end what belongs to them. Close tells it of all that are left.
  std::function<void(const std::vector<GroupPlace>&)> on_revoked = {};
  // Another member may have these partitions already, because this one was away for longer than its session. Nothing can be committed.
  // Also told when an operator has moved the group; then on_assigned follows, with the new place.
  std::function<void(const std::vector<GroupPlace>&)> on_lost = {};
  // Default: kWaiting goes to std::clog, and the others are dropped.
  std::function<void(const GroupNotice&)> on_notice = {};

  // Where this process runs, as nodes say it in node.rack. As far as shares stay even, it gets partitions that are led in this rack.
  std::string rack = {};
  // Reads each partition only up to the end that it has when it is assigned: see at_end. In a compacted topic the end moves on when
  // compaction overtakes the member, so that no key is missed.
  bool until_end = false;
};

class GroupConsumerCore;

class GroupConsumer {
 public:
  // Joins the group. UNSUPPORTED: the cluster's feature level is below 3; programs on generated code can use GroupService.Poll there.
  // TOPIC_NOT_FOUND, when none of the topics exists; INVALID_ARGUMENT, COORDINATORS_MISSING, UNREACHABLE.
  static Result<std::unique_ptr<GroupConsumer>> Open(Client& client, const GroupConsumerOptions& options);
  // Leaves the group. What Next returned last is not committed.
  ~GroupConsumer();
  GroupConsumer(const GroupConsumer&) = delete;
  GroupConsumer& operator=(const GroupConsumer&) = delete;

  // The next records, all of one partition; none when nothing came in time. After MEMBER_REPLACED, another process took this one's
  // place, nothing comes any more; after other errors Next may be called again. While the group refuses the member with
  // PERMISSION_DENIED or UNAUTHENTICATED, Next returns that error and no records.
  Result<FetchedMessage> Next(Duration wait);
  // Hands all records to `handle`, until Stop, at_end or an error. What it has returned from is dealt with.
  Error Run(const std::function<void(const FetchedMessage& records)>& handle);
  // Ends Run, and Next at once.
  void Stop();

  // Commits all that Next has returned, and waits until that is kept. FENCED: some partitions are not this member's any more, the others
  // are committed. TIMED_OUT: it is tried on.
  Error Commit(Duration timeout = std::chrono::seconds(30));
  // Commits one partition up to here, `offset` being the next record to deal with.
  Error Commit(const std::string& topic, int32_t partition, int64_t offset, Duration timeout = std::chrono::seconds(30));

  // The same without waiting: the offset is committed within `commit_every`, before a rebalance, and on leaving. For programs that turn
  // `auto_commit` off. PARTITION_NOT_FOUND: the partition was lost or revoked.
  Error StoreOffset(const std::string& topic, int32_t partition, int64_t offset);

  // Goes on at another record of a partition that this member has. The group's place only moves forward: to go back for good, reset the
  // group. PARTITION_NOT_FOUND: another member has it.
  Error Seek(const std::string& topic, int32_t partition, int64_t offset);
  // Next returns nothing of the partition until Resume. It stays this member's.
  Error Pause(const std::string& topic, int32_t partition);
  Error Resume(const std::string& topic, int32_t partition);

  // What this member has, and where Next goes on.
  std::vector<GroupPlace> Places() const;
  // Whether Next has returned all that was in this member's partitions when their ends were reached. False while it has none.
  bool caught_up() const;
  // With `until_end`: whether Next has returned all records of this member's partitions. False while it has none.
  bool at_end() const;
  // Why the group refuses this member (MEMBER_REPLACED, PERMISSION_DENIED, UNAUTHENTICATED), or OK. For handlers that take long.
  Error refusal() const;

  // Commits what Next has returned, and leaves the group, so that others take over at once. TIMED_OUT: some of it could not be committed.
  Error Close(Duration timeout = std::chrono::seconds(10));

 private:
  explicit GroupConsumer(std::shared_ptr<GroupConsumerCore> core);
  const std::shared_ptr<GroupConsumerCore> core_;
};

}  // namespace flotilla::client
