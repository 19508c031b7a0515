// `get` and `scan`: read a compacted topic by key.

#include <memory>
#include <utility>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/session.h"
#include "client/cpp/call_for_result.h"
#include "client/text/record_text.h"
#include "client/text/text.h"
#include "flotilla/v1/consume.pb.h"
#include "proto/methods.h"

namespace flotilla::cli {
namespace {

constexpr int32_t kScanPage = 10'000;

struct KeyOptions {
  std::string topic;
  std::optional<int32_t> partition;
  std::optional<std::string> after;
  std::string key;  // get: the key; scan: the key prefix
  std::optional<uint64_t> count;
  std::string format;
  bool json = false;
  bool stale_ok = false;
};

// Prints a stored record as `consume` would.
void PrintStored(Session& session, const KeyOptions& options, const RecordFormat& format, const v1::StoredRecord& stored) {
  v1::RecordSet set;
  *set.add_records() = stored.record();
  const std::string bytes = set.SerializeAsString();
  client::FetchedMessage message;
  message.start_offset = stored.offset();
  message.next_offset = stored.offset() + 1;
  message.batches.push_back(
      {.base_offset = stored.offset(), .append_timestamp_ms = stored.append_timestamp_ms(), .record_count = 1, .records = bytes});
  client::RecordCursor cursor(message);
  if (!cursor.Next()) return;
  if (options.json || session.json()) session.out() << RecordJson(options.topic, stored.partition(), cursor) << "\n";
  else format.Print(session.out(), options.topic, stored.partition(), cursor);
}

// A broker from before feature level 6 ignores the partition of a request, and returns records of the others.
client::Error CheckStoredPartition(const KeyOptions& options, const v1::StoredRecord& stored) {
  if (!options.partition || stored.partition() == *options.partition) return {};
  return client::Error(client::ErrorCode::kUnimplemented, "UNSUPPORTED", client::Retry::kNever,
                       "--partition needs feature level 6; upgrade the brokers, or leave it out");
}

// Says once why the read is retried.
client::CallOptions ReportingRetries(Session& session) {
  return {.on_retry = [&session, said = false](const client::Error& why) mutable {
    if (!std::exchange(said, true) && !session.json()) session.Say("waiting: " + std::string(why.message()));
  }};
}

int GetKey(Session& session, const KeyOptions& options) {
  const auto format = RecordFormat::Parse(options.format);
  if (!format.ok()) return session.Fail(format.error());
  v1::LookupRequest request;
  request.mutable_topic()->set_name(options.topic);
  request.add_keys(options.key);
  request.set_stale_ok(options.stale_ok);
  if (options.partition) request.set_partition(*options.partition);
  v1::LookupResponse response;
  const client::Error failure = client::CallForResult(session.client(), PathOf<v1::LookupRequest>(), client::CallEffect::kReads, request,
                                                      &response, session.Interruptible(ReportingRetries(session)));
  if (!failure.ok()) return session.interrupted() ? kExitInterrupted : session.Fail(failure);
  const v1::LookupResult& result = response.results(0);
  if (!result.has_record()) {
    return session.Fail(client::Error(client::ErrorCode::kNotFound, "KEY_NOT_FOUND", client::Retry::kNever,
                                      "topic '" + options.topic + "' has no record with the key '" + Excerpt(options.key) + "'" +
                                          (options.partition ? " in partition " + std::to_string(*options.partition) : "")));
  }
  if (const client::Error error = CheckStoredPartition(options, result.record()); !error.ok()) return session.Fail(error);
  PrintStored(session, options, *format, result.record());
  return kExitOk;
}

int ScanKeys(Session& session, const KeyOptions& options) {
  const auto format = RecordFormat::Parse(options.format);
  if (!format.ok()) return session.Fail(format.error());
  uint64_t left = options.count.value_or(~uint64_t{0});
  v1::ScanRequest request;
  request.mutable_topic()->set_name(options.topic);
  request.set_key_prefix(options.key);
  request.set_stale_ok(options.stale_ok);
  if (options.partition) request.set_partition(*options.partition);
  if (options.after) request.set_after_key(*options.after);
  while (left > 0 && !session.ShouldEnd()) {
    request.set_page_size(static_cast<int32_t>(std::min<uint64_t>(left, kScanPage)));
    v1::ScanResponse response;
    if (client::Error error = session.Call(request, &response, ReportingRetries(session)); !error.ok()) return session.Fail(error);
    for (const v1::StoredRecord& record : response.records()) {
      if (const client::Error error = CheckStoredPartition(options, record); !error.ok()) return session.Fail(error);
      PrintStored(session, options, *format, record);
    }
    left -= std::min<uint64_t>(left, static_cast<uint64_t>(response.records_size()));
    if (response.next_page_token().empty()) return kExitOk;
    request.set_page_token(response.next_page_token());
  }
  return left == 0 ? kExitOk : kExitInterrupted;
}

void AddKeyReadOptions(Command command, KeyOptions& options) {
  command.AddFlag("--stale-ok", options.stale_ok, "Do not wait for open transactions; the result may miss acknowledged writes");
  const Option format =
      command.AddOption("-f,--format", options.format,
                        "Output template: %t topic, %p partition, %o offset, %k key, %v value, %h headers, %d timestamp, %s value size");
  command.AddFlag("--json", options.json, "Print one JSON object per record, as consume --json and -o json do").Excludes(format);
}

}  // namespace

void AddKeyCommands(Command app, Session& session) {
  const Command get = app.AddCommand("get", "Print the latest record of a key in a compacted topic");
  auto wanted = std::make_shared<KeyOptions>();
  wanted->format = "%v\\n";
  get.AddOption("TOPIC", wanted->topic, "Topic name").Required();
  get.AddOption("KEY", wanted->key, "Record key").Required();
  get.AddOption("-p,--partition", wanted->partition, "Look only in this partition, as key_placement=free requires; default: the key's own");
  AddKeyReadOptions(get, *wanted);
  get.OnParsed([&session, wanted] { session.action = [&session, wanted] { return GetKey(session, *wanted); }; });

  const Command scan = app.AddCommand("scan", "Print the latest record of every key in a compacted topic, in key order");
  auto all = std::make_shared<KeyOptions>();
  all->format = "%k\\t%v\\n";
  scan.AddOption("TOPIC", all->topic, "Topic name").Required();
  scan.AddOption("-p,--partition", all->partition, "Scan only this partition, as key_placement=free requires; default: all");
  scan.AddOption("--prefix", all->key, "Only keys with this prefix; default: all keys");
  scan.AddOption("--after", all->after, "Only keys that sort after this one; default: from the first key");
  scan.AddOption("-n,--count", all->count, "Exit after this many records; default: no limit");
  AddKeyReadOptions(scan, *all);
  scan.OnParsed([&session, all] { session.action = [&session, all] { return ScanKeys(session, *all); }; });
}

}  // namespace flotilla::cli
