#include <charconv>
#include <chrono>
#include <memory>
#include <sstream>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/group_consume.h"
#include "client/cli/health_hints.h"
#include "client/cli/schema_options.h"
#include "client/cli/session.h"
#include "client/cpp/consumer.h"
#include "client/text/record_text.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

constexpr Duration kPollEvery = std::chrono::milliseconds(100);  // how late an interrupt is noticed

struct ConsumeOptions {
  std::string topic;
  std::vector<int32_t> partitions;
  std::string from = "start";
  std::string from_time;
  std::string start_option;  // which of the two was given
  std::optional<uint64_t> count;
  bool until_end = false;
  bool skip_trimmed = false;
  client::IsolationLevel isolation = client::IsolationLevel::kReadCommitted;
  std::string format = "%v\\n";
  bool json = false;
  std::string group;
  DecodeFlags decoding;
};

// Where to begin: everywhere at the same place, or in single partitions at offsets of their own.
struct Starts {
  std::optional<client::StartAt> others;  // absent: no others are read
  std::vector<std::pair<int32_t, int64_t>> places;
};

client::Error WrongFrom(const std::string& part) {
  return client::Error(
      client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever,
      "--from is '" + part + "'; use start, end, an offset, or -N for the last N offsets; or PARTITION:OFFSET,... to resume");
}

template <typename Number>
bool ReadNumber(std::string_view text, Number* number) {
  const char* end = text.data() + text.size();
  const auto [rest, error] = std::from_chars(text.data(), end, *number);
  return error == std::errc() && rest == end;
}

client::Result<Starts> StartsOf(const ConsumeOptions& options) {
  Starts starts;
  if (!options.from_time.empty()) {
    const auto time = ParseTime(options.from_time, SystemClock().WallMillis());
    if (!time || *time < 0) {
      return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever,
                           "--from-time: " + WrongTime(options.from_time));
    }
    starts.others = client::StartAt::Time(*time);
    return starts;
  }
  std::istringstream parts(options.from);
  for (std::string part; std::getline(parts, part, ',');) {
    if (const size_t colon = part.find(':'); colon != std::string::npos) {
      std::pair<int32_t, int64_t>& place = starts.places.emplace_back();
      const std::string_view view = part;
      const bool read = ReadNumber(view.substr(0, colon), &place.first) && ReadNumber(view.substr(colon + 1), &place.second);
      if (!read || place.first < 0 || place.second < 0) return WrongFrom(part);
      continue;
    }
    int64_t number = 0;
    if (starts.others) return WrongFrom(options.from);
    if (part == "start") starts.others = client::StartAt::Earliest();
    else if (part == "end") starts.others = client::StartAt::Latest();
    else if (!ReadNumber(part, &number)) return WrongFrom(part);
    else starts.others = part.front() == '-' ? client::StartAt::Last(-number) : client::StartAt::Offset(number);
  }
  if (!starts.others && starts.places.empty()) return WrongFrom(options.from);
  return starts;
}

using PrintRecord = decltype(GroupConsumeOptions::print);

int ConsumeAlone(Session& session, const ConsumeOptions& options, const Starts& starts, const PrintRecord& print) {
  std::vector<int32_t> partitions = options.partitions;
  if (!starts.others) {
    for (const auto& [partition, offset] : starts.places) partitions.push_back(partition);
  }
  auto consumer = client::Consumer::Open(session.client(), {.topic = options.topic,
                                                            .partitions = partitions,
                                                            .start = starts.others.value_or(client::StartAt()),
                                                            .resume = starts.places,
                                                            .until_end = options.until_end,
                                                            .give_up_after = session.timeout(),
                                                            .skip_trimmed = options.skip_trimmed,
                                                            .isolation_level = options.isolation});
  if (!consumer.ok()) return session.Fail(consumer.error());
  uint64_t records = 0;
  client::Error partition_error;
  // Who reads to the end wants to come there; who goes on for ever may wait for ever.
  auto last_news = std::chrono::steady_clock::now();
  const auto end = [&](int code) {
    session.out().flush();
    if (!session.output_lost()) session.Say("consumed " + CountText(static_cast<int64_t>(records), "record"));
    return code;
  };
  while (!session.ShouldEnd()) {
    auto event = (*consumer)->Next(kPollEvery);
    if (!event.ok()) {
      end(0);
      const int code = session.Fail(event.error());
      return records > 0 ? kExitPartial : code;
    }
    if (event->kind != client::ConsumerEvent::Kind::kNothing) last_news = std::chrono::steady_clock::now();
    if (options.until_end && std::chrono::steady_clock::now() - last_news > session.timeout()) {
      end(0);
      const int code = session.Fail(StalledReadError(session, options.topic, partitions, options.isolation));
      return records > 0 ? kExitPartial : code;
    }
    switch (event->kind) {
      case client::ConsumerEvent::Kind::kRecords: {
        client::RecordCursor cursor(event->message);
        while (cursor.Next()) {
          print(session.out(), options.topic, event->partition, cursor);
          if (++records == options.count) return end(kExitOk);
        }
        last_news = std::chrono::steady_clock::now();  // the output may have blocked for long
        break;
      }
      case client::ConsumerEvent::Kind::kCaughtUp:
      case client::ConsumerEvent::Kind::kNothing: session.out().flush(); break;
      case client::ConsumerEvent::Kind::kPartitionError:
        partition_error = event->error.Prefixed(options.topic + "/" + std::to_string(event->partition));
        session.Fail(partition_error);
        break;
      case client::ConsumerEvent::Kind::kEnded:
        if (partition_error.ok()) return end(kExitOk);
        return end(records > 0 ? kExitPartial : ExitCodeOf(partition_error));
    }
  }
  return end(kExitInterrupted);
}

int Consume(Session& session, const ConsumeOptions& options) {
  const client::Result<Starts> starts = StartsOf(options);
  if (!starts.ok()) return session.Fail(starts.error());
  const bool names_places = !starts->places.empty();
  if (names_places && !options.group.empty())
    return session.FailUsage("--from names partitions, but a group starts at its committed offsets");
  if (!options.group.empty() && options.isolation == client::IsolationLevel::kReadUncommitted) {
    return session.FailUsage("a group reads only committed records; leave out --group or --isolation");
  }
  if (names_places && !options.partitions.empty()) return session.FailUsage("name the partitions in --from or with -p, not in both");
  const auto format = RecordFormat::Parse(options.format);
  if (!format.ok()) return session.Fail(format.error());
  if (!options.decoding.decode && format->shows_subject()) return session.FailUsage("%S in --format needs --decode");
  if (options.count == 0U) return kExitOk;
  const auto opened = ReportingDecoder::Open(session, options.decoding);
  if (!opened.ok()) return session.Fail(opened.error());
  ReportingDecoder& decoder = **opened;
  const bool as_json = options.json || session.json();
  const auto print = [&](std::ostream& out, std::string_view topic, int32_t partition, const client::RecordCursor& record) {
    const DecodedRecord& decoded = decoder.Decode(topic, partition, record);
    if (as_json) out << RecordJson(topic, partition, record, SIZE_MAX, decoded) << "\n";
    else format->Print(out, topic, partition, record, decoded);
  };
  if (options.group.empty()) return decoder.Finish(ConsumeAlone(session, options, *starts, print));
  return decoder.Finish(ConsumeInGroup(session, {.group = options.group,
                                                 .topic = options.topic,
                                                 .start = *starts->others,
                                                 .start_option = options.start_option,
                                                 .count = options.count,
                                                 .until_end = options.until_end,
                                                 .print = print}));
}

}  // namespace

void AddConsumeCommand(Command app, Session& session) {
  const Command command = app.AddCommand("consume", "Read records from a topic and print them");
  auto options = std::make_shared<ConsumeOptions>();
  command.AddOption("TOPIC", options->topic, "Topic name").Required();
  const Option partitions = command.AddOption("-p,--partition", options->partitions, "Partitions to read, comma-separated; default: all")
                                .CommaSeparated()
                                .Repeatable();
  const Option from = command.AddOption(
      "--from", options->from,
      "Where to start: start, end, an offset, -N for the last N offsets of each partition, or offsets by partition as in 0:17,1:3,start");
  command
      .AddOption("--from-time", options->from_time,
                 "Start at a timestamp: 2026-01-31T12:00:00Z, Unix milliseconds, or -10m; default: use --from")
      .Excludes(from);
  command.AddOption("-n,--count", options->count, "Exit after this many records; default: no limit");
  command.AddFlag("--until-end", options->until_end, "Exit at the current end offsets instead of waiting for new records");
  const Option format = command.AddOption(
      "-f,--format", options->format,
      "Output template: %t topic, %p partition, %o offset, %k key, %v value, %h headers, %d timestamp, %s value size, %S subject");
  command.AddFlag("--json", options->json, "Print one JSON object per record, as -o json does").Excludes(format);
  command
      .AddOption("-g,--group", options->group,
                 "Join this consumer group: members share the partitions and commit offsets; default: no group")
      .Excludes(partitions);
  command.AddFlag("--skip-trimmed", options->skip_trimmed, "Continue at the log start offset if the next records were deleted")
      .Excludes("--group");
  command.AddChoice(
      "--isolation", options->isolation,
      {{.name = "read-committed", .value = static_cast<int>(client::IsolationLevel::kReadCommitted), .kafka_names = {"read_committed"}},
       {.name = "read-uncommitted",
        .value = static_cast<int>(client::IsolationLevel::kReadUncommitted),
        .kafka_names = {"read_uncommitted"}}},
      "Isolation level: read-committed, or read-uncommitted, which includes open and aborted transactions");
  AddDecodeFlags(command, options->decoding);
  command.SetFooter(
      "With --group, a record is committed once the next program has read it from the pipe, or once it is written to anything else.\n"
      "That does not mean that it was processed. If that program dies, the record it was working on and all that it has buffered\n"
      "(most programs read 4 KiB or more at a time) are not delivered again. A client package commits only processed records.\n"
      "--from and --from-time apply only to partitions without a committed offset.");
  command.OnParsed([&session, options, from] {
    options->start_option = !options->from_time.empty() ? "--from-time" : from.given() ? "--from" : "";
    session.action = [&session, options] { return Consume(session, *options); };
  });
}

}  // namespace flotilla::cli
