// `get` and `scan`: topics that keep the newest record of each key, read by key.
#include <CLI/CLI.hpp>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/record_text.h"
#include "client/cli/session.h"
#include "client/cli/text.h"
#include "flotilla/v1/consume.pb.h"

namespace flotilla::cli {
namespace {

constexpr int32_t kScanPage = 10'000;

struct KeyOptions {
  std::string topic;
  std::optional<std::string> after;
  std::string key;  // of get; of scan what keys begin with
  std::optional<uint64_t> count;
  std::string format;
  bool json = false;
};

// A stored record as consumers see one.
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

int GetKey(Session& session, const KeyOptions& options) {
  const auto format = RecordFormat::Parse(options.format);
  if (!format.ok()) return session.Fail(format.error());
  v1::LookupRequest request;
  request.mutable_topic()->set_name(options.topic);
  request.add_keys(options.key);
  v1::LookupResponse response;
  if (client::Error error = session.Call("/flotilla.v1.ConsumeService/Lookup", request, &response); !error.ok()) return session.Fail(error);
  if (response.results().empty()) {
    return session.Fail(client::Error(client::ErrorCode::kInternal, "INTERNAL", client::Retry::kSafe, "the answer has no result"));
  }
  const v1::LookupResult& result = response.results(0);
  if (result.has_error()) return session.Fail(client::Error::From(result.error()));
  if (!result.has_record()) {
    return session.Fail(client::Error(client::ErrorCode::kNotFound, "KEY_NOT_FOUND", client::Retry::kNever,
                                      "topic '" + options.topic + "' has no record with the key '" + Excerpt(options.key) + "'"));
  }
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
  if (options.after) request.set_after_key(*options.after);
  while (left > 0 && !session.ShouldEnd()) {
    request.set_page_size(static_cast<int32_t>(std::min<uint64_t>(left, kScanPage)));
    v1::ScanResponse response;
    if (client::Error error = session.Call("/flotilla.v1.ConsumeService/Scan", request, &response); !error.ok()) return session.Fail(error);
    for (const v1::StoredRecord& record : response.records()) PrintStored(session, options, *format, record);
    left -= std::min<uint64_t>(left, static_cast<uint64_t>(response.records_size()));
    if (response.next_page_token().empty()) return kExitOk;
    request.set_page_token(response.next_page_token());
  }
  return left == 0 ? kExitOk : kExitInterrupted;
}

void AddFormat(CLI::App& command, KeyOptions& options) {
  auto* format =
      command.add_option("-f,--format", options.format, "%t topic %p partition %o offset %k key %v value %h headers %d time %s size");
  command.add_flag("--json", options.json, "An object per line as consume --json prints it, also with -o json")->excludes(format);
}

}  // namespace

void AddKeyCommands(CLI::App& app, Session& session) {
  CLI::App& get = *app.add_subcommand("get", "Print the newest record of a key, in a topic with cleanup compact");
  auto wanted = std::make_shared<KeyOptions>();
  wanted->format = "%v\\n";
  get.add_option("TOPIC", wanted->topic, "The topic")->required();
  get.add_option("KEY", wanted->key, "The key")->required();
  AddFormat(get, *wanted);
  get.callback([&session, wanted] { session.action = [&session, wanted] { return GetKey(session, *wanted); }; });

  CLI::App& scan = *app.add_subcommand("scan", "Print the newest records of all keys, in the order of the keys");
  auto all = std::make_shared<KeyOptions>();
  all->format = "%k\\t%v\\n";
  scan.add_option("TOPIC", all->topic, "The topic")->required();
  scan.add_option("--prefix", all->key, "Only keys that begin with this");
  scan.add_option("--after", all->after, "Only keys behind this one");
  scan.add_option("-n,--count", all->count, "End after so many records");
  AddFormat(scan, *all);
  scan.callback([&session, all] { session.action = [&session, all] { return ScanKeys(session, *all); }; });
}

}  // namespace flotilla::cli
