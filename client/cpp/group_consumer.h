// A member of a consumer group: the members share the partitions, and the cluster stores the committed offsets.
//
//   Result<std::unique_ptr<GroupConsumer>> consumer = GroupConsumer::Open(client, {.group = "billing", .topics = {"orders"}});
//   while (running) {
//     Result<FetchedMessage> records = (*consumer)->Next(std::chrono::seconds(1));
//     if (!records.ok()) return records.error();
//     for (RecordCursor cursor(*records); cursor.Next();) Handle(cursor.key(), cursor.value());
//   }
//   return (*consumer)->Close();
//
// Records that Next returned count as processed on the next call of Next or Close, and are committed soon after. If the loop ends in
// another way, such as by an exception, the last records are redelivered: delivery is at least once.
//
// A background thread sends heartbeats while records are processed. A handler that hangs is detected after `handling_max`.
//
// Next, Run and Close: one thread, which also runs the callbacks. Everything else: any thread.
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

// An assigned partition and an offset in it.
struct GroupPlace {
  std::string topic;
  int32_t partition = 0;
  int64_t offset = 0;  // of the next record
  // How often a member is known to have died with this record delivered and not committed. Such a suspected poison record is delivered
  // alone; Seek past it to skip it.
  int32_t lost_deliveries = 0;
};

// A non-fatal event to log or act on.
struct GroupNotice {
  // With the numbers of flotilla.v1.PollNoticeKind.
  enum class Kind {
    kOther = 0,            // read the message
    kTrimmed = 1,          // records from `offset` to `next_offset` were deleted before the group read them
    kNotReceivable = 2,    // the record at `offset` is too large for this client; the partition waits for a Seek
    kLogCut = 3,           // the log was truncated, and the group continues at `next_offset`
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
  // Topic names, or prefixes followed by "*". Topics that match later are added.
  std::vector<std::string> topics;
  // Where the group starts in partitions without a committed offset. An explicit offset is rejected, because partitions differ.
  StartAt start = {};
  // The instance id for static membership: a process that starts with the same id within the session timeout gets the same partitions,
  // without a rebalance. A static member does not leave the group when it closes.
  std::string instance = {};
  // The session timeout: how long the process may be frozen or disconnected before its partitions are reassigned. At least 5 seconds.
  Duration session = std::chrono::seconds(30);
  // The longest time between calls of Next or StoreOffset, like Kafka's max.poll.interval.ms. After it the partitions are reassigned and
  // this member's commits are rejected.
  Duration handling_max = std::chrono::minutes(5);
  // Records that Next returns at a time, all of one partition.
  int64_t records_max = 500;
  // Bytes that are fetched ahead of Next, all partitions together.
  size_t buffer_bytes = size_t{4} << 20;
  // Off: only Commit and StoreOffset commit.
  bool auto_commit = true;
  // The auto-commit interval. It bounds what is redelivered after a crash.
  Duration commit_every = std::chrono::seconds(1);
  // Check every batch against its checksum.
  bool verify_checksum = true;
  // Next returns an error after this long without the group coordinator, or without any broker that serves the records. 0: retry forever.
  Duration give_up_after = std::chrono::seconds(30);

  // Called when partitions are assigned, before Next returns their records. Seek here to start elsewhere.
  std::function<void(const std::vector<GroupPlace>&)> on_assigned = {};
  // Called when a rebalance revokes partitions. The member owns them until the callback returns, so Commit and clean up here. Close calls
  // it for all remaining partitions.
  std::function<void(const std::vector<GroupPlace>&)> on_revoked = {};
  // Called when the session expired, so another member may own these partitions already. Nothing can be committed. Also called after an
  // offset reset; on_assigned then follows with the new offsets.
  std::function<void(const std::vector<GroupPlace>&)> on_lost = {};
  // Default: kWaiting goes to std::clog, and the others are dropped.
  std::function<void(const GroupNotice&)> on_notice = {};

  // This process's rack, as in node.rack. As far as the assignment stays balanced, it gets partitions whose leaders are in this rack.
  // It reads the others from a follower there. Default: ClientOptions.rack.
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

  // The next records, all of one partition; none on timeout. MEMBER_REPLACED (another process fenced this member) is final; after other
  // errors Next may be called again. While the group rejects the member with PERMISSION_DENIED or UNAUTHENTICATED, Next returns that error
  // and no records.
  Result<FetchedMessage> Next(Duration wait);
  // Passes all records to `handle`, until Stop, at_end or an error. Records count as processed when `handle` returns.
  Error Run(const std::function<void(const FetchedMessage& records)>& handle);
  // Ends Run, and Next at once.
  void Stop();

  // Commits all records that Next has returned, and waits for the acknowledgement. FENCED: some partitions were reassigned; the others are
  // committed. TIMED_OUT: the commit is retried in the background.
  Error Commit(Duration timeout = std::chrono::seconds(30));
  // Commits one partition. `offset` is the next record to process.
  Error Commit(const std::string& topic, int32_t partition, int64_t offset, Duration timeout = std::chrono::seconds(30));

  // The same without waiting: the offset is committed within `commit_every`, before a rebalance, and on leaving. For programs that turn
  // `auto_commit` off. PARTITION_NOT_FOUND: the partition was lost or revoked.
  Error StoreOffset(const std::string& topic, int32_t partition, int64_t offset);

  // Seeks in an assigned partition. The committed offset only moves forward: to rewind permanently, reset the group's offsets.
  // PARTITION_NOT_FOUND: the partition is not assigned to this member.
  Error Seek(const std::string& topic, int32_t partition, int64_t offset);
  // Next returns no records of the partition until Resume. The partition stays assigned.
  Error Pause(const std::string& topic, int32_t partition);
  Error Resume(const std::string& topic, int32_t partition);

  // The assigned partitions and their positions.
  std::vector<GroupPlace> Places() const;
  // Whether Next has returned all that was in this member's partitions when their ends were reached. False while it has none, and while
  // one of them waits for its leader or for a transaction's pending offset.
  bool caught_up() const;
  // With `until_end`: whether Next has returned all records of this member's partitions. False in the same cases as caught_up.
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
