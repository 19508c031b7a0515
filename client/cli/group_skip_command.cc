#include <cerrno>
#include <cstring>
#include <fstream>
#include <memory>

#include "client/cli/admin_text.h"
#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/group_text.h"
#include "client/cli/health_hints.h"
#include "client/cli/session.h"
#include "client/cpp/consumer.h"
#include "client/cpp/producer.h"
#include "client/text/record_text.h"
#include "client/text/text.h"
#include "flotilla/v1/records.pb.h"

namespace flotilla::cli {
namespace {

constexpr size_t kShownBytesMax = 2000;
constexpr Duration kSkipReadWait = std::chrono::milliseconds(100);  // bounds the delay until an interrupt is noticed

struct SkipOptions {
  std::string group;
  std::string partition;
  std::string save;
  std::string copy_to;
  bool dry_run = false;
};

// The record that the group gets next.
struct StuckRecord {
  int64_t offset = 0;
  std::string json;
  v1::Record record;
};

client::Result<int64_t> CommittedOffsetOf(Session& session, const SkipOptions& options, const v1::PartitionRef& partition) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const v1::GetGroupResponse group, GetGroup(session, options.group));
  for (const v1::GroupPartition& row : group.partitions()) {
    const bool meant = row.topic().name() == partition.topic().name() && row.partition() == partition.partition();
    if (meant && row.has_offset()) return row.offset();
  }
  return GroupUsage("group " + options.group + " has no committed offset in " + options.partition);
}

client::Result<StuckRecord> ReadStuck(Session& session, const v1::PartitionRef& partition, int64_t offset) {
  const std::string name = PartitionText(partition);
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(auto consumer, client::Consumer::Open(session.client(), {.topic = partition.topic().name(),
                                                                                           .partitions = {partition.partition()},
                                                                                           .start = client::StartAt::Offset(offset),
                                                                                           .until_end = true,
                                                                                           .give_up_after = session.timeout()}));
  const MonotonicTime give_up = SystemClock().Now() + session.timeout();
  while (SystemClock().Now() < give_up && !session.interrupted()) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto event, consumer->Next(kSkipReadWait));
    if (event.kind == client::ConsumerEvent::Kind::kPartitionError) return event.error.Prefixed(name);
    if (event.kind == client::ConsumerEvent::Kind::kEnded) {
      return client::Error(
          client::ErrorCode::kOutOfRange, "OFFSET_OUT_OF_RANGE", client::Retry::kNever,
          name + " ends at offset " + std::to_string(offset) + ", the group's committed offset: there is no record to skip");
    }
    client::RecordCursor cursor(event.message);
    if (!cursor.Next()) continue;
    StuckRecord stuck{.offset = cursor.offset(), .json = RecordJson(partition.topic().name(), partition.partition(), cursor)};
    stuck.record.ParseFromArray(cursor.raw().data(), static_cast<int>(cursor.raw().size()));
    return stuck;
  }
  return client::Error(client::ErrorCode::kDeadlineExceeded, client::reasons::kTimedOut, client::Retry::kSafe,
                       name + ": timed out reading the record");
}

// Appends, so that one file can collect several skipped records.
client::Error Save(const StuckRecord& stuck, const std::string& path) {
  std::ofstream file(path, std::ios::app);
  file << stuck.json << "\n";
  file.close();
  if (file) return {};
  return client::Error(client::ErrorCode::kResourceExhausted, "OUTPUT_FAILED", client::Retry::kNever,
                       "cannot write '" + path + "': " + std::strerror(errno) + "; the committed offset is unchanged");
}

client::Error Copy(Session& session, const StuckRecord& stuck, client::Producer& producer, const std::string& topic) {
  const v1::Record& record = stuck.record;
  std::vector<client::HeaderView> headers;
  for (const v1::Header& header : record.headers()) {
    headers.push_back({.key = header.key(), .value = header.value(), .value_is_null = header.value_is_null()});
  }
  client::RecordView copy{.headers = headers};
  if (record.has_key()) copy.key = record.key();
  if (record.has_value()) copy.value = record.value();
  if (record.has_timestamp_ms()) copy.timestamp_ms = record.timestamp_ms();
  const auto written = producer.SendAndWait(copy);
  if (!written.ok()) return written.error().Prefixed("the record was not copied, and the committed offset is unchanged");
  session.Say("copied to " + topic + "/" + std::to_string(written->partition) + " offset " + std::to_string(written->offset));
  return {};
}

// Saves and copies the record as requested. OK: it is safe to skip it.
client::Error BackUpRecord(Session& session, const SkipOptions& options, const StuckRecord& stuck) {
  std::unique_ptr<client::Producer> producer;
  if (!options.copy_to.empty()) {  // a topic that does not exist is noticed before anything is written
    auto opened = client::Producer::Open(session.client(), {.topic = options.copy_to, .delivery_timeout = session.timeout()});
    if (!opened.ok()) return opened.error();
    producer = *std::move(opened);
  }
  if (!options.save.empty()) {
    if (client::Error error = Save(stuck, options.save); !error.ok()) return error;
  }
  return producer == nullptr ? client::Error() : Copy(session, stuck, *producer, options.copy_to);
}

// Moves the committed offset past a poison record that blocks its partition.
int SkipRecord(Session& session, const SkipOptions& options) {
  const auto partition = ParsePartition(options.partition);
  if (!partition) return session.FailUsage("'" + options.partition + "' is not a partition; write TOPIC/NUMBER");
  if (options.copy_to == partition->topic().name()) {
    return session.FailUsage("--copy-to is the topic of the record: the group would get it again; name another one");
  }
  const client::Result<int64_t> committed = CommittedOffsetOf(session, options, *partition);
  if (!committed.ok()) return session.Fail(committed.error());
  const client::Result<StuckRecord> stuck = ReadStuck(session, *partition, *committed);
  const bool must_read = !options.save.empty() || !options.copy_to.empty() || stuck.error().code() == client::ErrorCode::kOutOfRange;
  if (!stuck.ok() && must_read) return session.Fail(WithLeaderlessPartitions(session, stuck.error(), partition->topic().name()));
  const int64_t offset = stuck.ok() ? stuck->offset : *committed;
  session.Say(stuck.ok() ? Excerpt(stuck->json, kShownBytesMax) : "the record cannot be shown: " + stuck.error().ToString());

  const std::string where = options.partition + " offset " + std::to_string(offset);
  if (!options.dry_run) {
    if (!session.Confirm("group " + options.group + " skips the record at " + where, options.group)) return kExitUsage;
    if (stuck.ok()) {
      if (const client::Error error = BackUpRecord(session, options, *stuck); !error.ok()) return session.Fail(error);
    }
    // The group may have committed the record meanwhile. A reset would then move the offset backwards.
    const client::Result<int64_t> now = CommittedOffsetOf(session, options, *partition);
    if (now.ok() && *now > offset) {
      session.Say("group " + options.group + " has committed the record meanwhile, and is at offset " + std::to_string(*now));
      if (session.json()) session.PrintJson(v1::ResetOffsetsResponse());
      return kExitOk;
    }
  }
  v1::ResetOffsetsRequest request;
  request.set_group(options.group);
  *request.mutable_topic() = partition->topic();
  request.add_partitions(partition->partition());
  request.mutable_position()->set_offset(offset + 1);
  request.set_force(true);
  request.set_validate_only(options.dry_run);
  v1::ResetOffsetsResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) {
    return session.Fail(WithLeaderlessPartitions(session, error, partition->topic().name()));
  }
  if (session.json()) return session.PrintJson(response), kExitOk;
  PrintChanges(session, response);
  if (options.dry_run) session.Say("nothing was changed");
  session.Say("the record stays in the topic: flotilla consume " + partition->topic().name() + " -p " +
              std::to_string(partition->partition()) + " --from " + std::to_string(offset) + " -n 1");
  return kExitOk;
}

}  // namespace

void AddGroupSkipCommand(Command group, Session& session) {
  const Command command = group.AddCommand("skip", "Skip the poison record at a group's committed offset in one partition");
  auto options = std::make_shared<SkipOptions>();
  command.AddOption("GROUP", options->group, "Consumer group name").Required();
  command.AddOption("PARTITION", options->partition, "The partition, as TOPIC/NUMBER").Required();
  command.AddOption("--save", options->save,
                    "First append the record to this file, in the format of produce --jsonl; default: do not save");
  command.AddOption("--copy-to", options->copy_to, "First copy the record to this dead-letter topic; default: do not copy");
  command.AddFlag("--dry-run", options->dry_run, "Show the record, and change nothing");
  command.OnParsed([&session, options] { session.action = [&session, options] { return SkipRecord(session, *options); }; });
}

}  // namespace flotilla::cli
