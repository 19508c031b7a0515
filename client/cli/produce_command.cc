#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fstream>
#include <memory>
#include <utility>

#include "client/cli/commands.h"
#include "client/cli/coordination_options.h"
#include "client/cli/exit_codes.h"
#include "client/cli/files.h"
#include "client/cli/health_hints.h"
#include "client/cli/produce_outcome.h"
#include "client/cli/schema_options.h"
#include "client/cli/session.h"
#include "client/cli/usage_errors.h"
#include "client/cpp/producer.h"
#include "client/cpp/queue.h"
#include "client/text/encoding.h"
#include "client/text/record_text.h"
#include "client/text/text.h"
#include "flotilla/v1/admin.pb.h"
#include "client/text/text_input.h"

namespace flotilla::cli {
namespace {

constexpr Duration kQuietWait = std::chrono::seconds(1);  // after an interrupt, before something is said

struct ProduceOptions {
  std::string topic;
  std::vector<std::string> files;
  std::string key_delimiter;
  bool jsonl = false;
  bool tombstones = false;
  bool raw = false;
  bool repartition = false;
  std::vector<std::string> headers;
  std::optional<int32_t> partition;
  client::Acks acks = client::Acks::kQuorum;
  client::Codec compression = client::Codec::kNone;
  std::string linger = "2ms";
  std::optional<client::Fence> fence;
  std::string delay;
  std::string not_before;
  EncodeFlags encoding;
};

// How lines become records.
struct LineForm {
  std::string key_delimiter;  // as it stands in the text; empty: no keys
  bool jsonl = false;
  bool tombstones = false;
  bool raw = false;
  bool repartition = false;  // the partition of a JSON line is ignored
  // At most one of them, for the header flotilla-not-before.
  std::optional<Duration> delay = {};
  std::optional<int64_t> not_before_ms = {};
  schemas::RecordEncoder encoder = {};
};

client::Error Unusable(std::string message) {
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever, std::move(message));
}

client::Result<LineForm> LineFormOf(const ProduceOptions& options) {
  LineForm form{.key_delimiter = Unescape(options.key_delimiter),
                .jsonl = options.jsonl,
                .tombstones = options.tombstones,
                .raw = options.raw,
                .repartition = options.repartition};
  if (!options.delay.empty()) {
    form.delay = ParseDuration(options.delay);
    if (!form.delay) return Unusable("--delay is '" + Excerpt(options.delay) + "'; use a duration such as 30s, 10m or 2d");
  }
  if (!options.not_before.empty()) {
    form.not_before_ms = ParseTime(options.not_before, SystemClock().WallMillis());
    if (!form.not_before_ms) return Unusable("--not-before: " + WrongTime(options.not_before));
  }
  return form;
}

// People leave blank lines behind and between what they write. Without keys each is a record with an empty value.
bool IsLeftOut(std::string_view line, const LineForm& form) {
  if (form.jsonl || form.encoder.parts().value) return line.find_first_not_of(" \t\r") == std::string_view::npos;
  if (form.key_delimiter.empty() || form.raw) return false;
  return line.find_first_not_of(" \t") == std::string_view::npos && line.find(form.key_delimiter) == std::string_view::npos;
}

client::Result<OwnedRecord> RecordOf(std::string_view line, const LineForm& form) {
  if (form.jsonl) {
    client::Result<OwnedRecord> record = ParseRecordJson(line, form.encoder.parts());
    if (record.ok() && form.repartition) record->partition.reset();
    return record;
  }
  OwnedRecord record;
  if (form.key_delimiter.empty()) {
    record.value = line;
  } else {
    const size_t at = line.find(form.key_delimiter);
    if (at == std::string_view::npos) return Unusable("no key delimiter '" + Excerpt(form.key_delimiter) + "' in it: " + Excerpt(line));
    record.key = line.substr(0, at);
    record.value = line.substr(at + form.key_delimiter.size());
  }
  if (form.tombstones && record.value->empty()) record.value.reset();
  return record;
}

// Sends lines as records.
class LineSender {
 public:
  LineSender(Session& session, client::Producer& producer, ProduceOutcome& outcome, LineForm form, std::optional<int32_t> partition,
             std::vector<client::HeaderView> headers)
      : session_(session),
        producer_(producer),
        outcome_(outcome),
        form_(std::move(form)),
        partition_(partition),
        headers_(std::move(headers)) {}

  // All lines of an input. An error is one of the input, or the one that ended the producer; a refused record fails alone.
  client::Error Send(TextInput& input, size_t number) {
    while (!outcome_.producer_refused()) {
      const auto line = input.Next();
      const bool at_end = line.ok() && !*line;
      if (at_end) return {};
      if (line.ok() && IsLeftOut(**line, form_)) {
        input.CountSkippedBlankLine();
        continue;
      }
      const LineTag tag{.input = number, .line = input.line_number()};
      client::Error error = line.ok() ? SendLine(**line, tag) : line.error();
      if (error.ok()) continue;
      if (error.reason() != client::reasons::kLimitExceeded) return line.ok() ? error.Prefixed(input.Position()) : error;
      outcome_.AddFailure(error, tag);
    }
    return {};
  }

 private:
  client::Error SendLine(std::string_view line, LineTag tag) {
    client::Result<OwnedRecord> record = RecordOf(line, form_);
    if (!record.ok()) return record.error();
    if (client::Error error = form_.encoder.Encode(*record); !error.ok()) return Unusable(std::string(error.message()));
    std::vector<client::HeaderView> headers = headers_;
    for (const auto& [key, value] : record->headers) {
      headers.push_back({.key = key, .value = value ? std::string_view(*value) : std::string_view(), .value_is_null = !value});
    }
    // Of several such headers the last counts.
    const client::NotBefore not_before =
        form_.delay ? client::NotBefore::After(*form_.delay) : client::NotBefore::At(form_.not_before_ms.value_or(0));
    if (form_.delay || form_.not_before_ms) headers.push_back(not_before.header());
    const client::RecordView view{.key = record->key, .value = record->value, .headers = headers, .timestamp_ms = record->timestamp_ms};
    if (record->partition && partition_ && record->partition != partition_ && !std::exchange(warned_of_partition_, true)) {
      session_.Say("warning: line " + std::to_string(tag.line) + " names partition " + std::to_string(*record->partition) +
                   ", and -p counts only for lines that name none; add --repartition to ignore the partitions of the lines");
    }
    client::Error error = producer_.Send(view, {.partition = record->partition ? record->partition : partition_, .tag = tag.Pack()});
    if (!record->partition || error.reason() != client::reasons::kPartitionNotFound) return error;
    outcome_.AddFailure(error, tag);  // unlike a wrong -p, this is about one line
    return {};
  }

  Session& session_;
  client::Producer& producer_;
  ProduceOutcome& outcome_;
  const LineForm form_;
  const std::optional<int32_t> partition_;
  const std::vector<client::HeaderView> headers_;
  bool warned_of_partition_ = false;
};

client::Error SendInputs(Session& session, const std::vector<std::string>& inputs, const TextOptions& text, LineSender& sender,
                         const ProduceOutcome& outcome) {
  const auto stopped = [&] { return session.interrupted() || outcome.producer_refused(); };
  for (size_t number = 0; number < inputs.size(); ++number) {
    if (number > 0 && stopped()) break;  // of the first one, what was typed before the interrupt is taken
    const std::string& name = inputs[number];
    std::optional<InputFile> file;
    if (!name.empty()) file.emplace(name, stopped);
    std::istream stream(file ? &*file : nullptr);
    TextSource source = file ? TextSource{.in = stream, .name = name, .error = [&file] { return file->error(); }} : session.input();
    source.interrupted = stopped;
    TextInput input(std::move(source), text);
    const client::Error error = sender.Send(input, number);
    if (const std::string changes = input.Changes(); !changes.empty()) session.Say(changes);
    if (!error.ok()) return error;
    if (session.interrupted() && file) session.Say("interrupted after " + input.Position());
    if (outcome.producer_refused()) session.Say("the broker refuses this producer; stopped reading after " + input.Position());
  }
  return {};
}

// Before anything is sent: else the files before the wrong one would be written twice, in the end.
client::Error CheckInputs(const std::vector<std::string>& inputs, bool raw) {
  for (const std::string& name : inputs) {
    struct stat found{};
    if (name.empty()) continue;
    const bool is_there = ::stat(name.c_str(), &found) == 0 && ::access(name.c_str(), R_OK) == 0;
    if (!is_there) return Unusable("cannot read the file '" + name + "': " + std::strerror(errno));
    if (S_ISDIR(found.st_mode)) return Unusable("'" + name + "' is a directory; name the files in it");
    if (raw || !S_ISREG(found.st_mode)) continue;  // a pipe can be read only once
    std::string head(kMagicBytesMax, '\0');
    std::ifstream(name, std::ios::binary).read(head.data(), kMagicBytesMax);
    if (const std::string problem = CompressionProblem(head); !problem.empty()) return Unusable("'" + name + "' is " + problem);
  }
  return {};
}

// A queue makes a dead letter of a job whose delay exceeds the retention. This check is skipped if the topic's settings cannot be read.
client::Error CheckDelayWithinRetention(Session& session, const std::string& topic, const LineForm& form) {
  const int64_t delay_ms =
      form.delay ? *form.delay / std::chrono::milliseconds(1) : form.not_before_ms.value_or(0) - SystemClock().WallMillis();
  if (delay_ms <= 0) return {};
  v1::GetConfigRequest request;
  request.mutable_resource()->mutable_topic()->set_name(topic);
  v1::GetConfigResponse config;
  if (!session.Call(request, &config, {.timeout = session.timeout() / 3}).ok()) return {};
  for (const v1::ConfigEntry& entry : config.entries()) {
    const std::optional<int64_t> retention_ms = entry.name() == "retention_ms" ? ParseWholeNumber(entry.value()) : std::nullopt;
    if (!retention_ms || delay_ms < *retention_ms) continue;
    return Unusable("the delay is " + SpanText(delay_ms) + ", but topic " + topic + " deletes records after " + SpanText(*retention_ms) +
                    "; raise its retention with: flotilla topic alter " + topic + " --retention TIME");
  }
  return {};
}

int Produce(Session& session, const ProduceOptions& options) {
  if (!options.encoding.key_subject.empty() && !options.jsonl && options.key_delimiter.empty()) {
    return session.FailUsage("--key-subject needs keys; add --key-delimiter or --jsonl");
  }
  const auto linger = ParseDuration(options.linger);
  if (!linger) return session.FailUsage("--linger is '" + options.linger + "'; use a time such as 5ms");
  client::Result<LineForm> form = LineFormOf(options);
  if (!form.ok()) return session.Fail(form.error());
  std::vector<client::HeaderView> headers;
  for (const std::string& header : options.headers) {
    const size_t equals = header.find('=');
    if (equals == std::string::npos) return session.FailUsage("'" + header + "' is not a header; write KEY=VALUE");
    const std::string_view view = header;
    headers.push_back({view.substr(0, equals), view.substr(equals + 1)});
  }
  std::vector<std::string> inputs = options.files.empty() ? std::vector<std::string>{"-"} : options.files;
  std::replace(inputs.begin(), inputs.end(), std::string("-"), std::string());  // the standard input has no name
  if (const client::Error error = CheckInputs(inputs, options.raw); !error.ok()) return session.Fail(error);
  if (const client::Error error = CheckDelayWithinRetention(session, options.topic, *form); !error.ok()) return session.Fail(error);
  const client::Result<schemas::RecordEncoder> encoder = OpenEncoder(session, options.encoding);
  if (!encoder.ok()) return session.Fail(encoder.error());
  form->encoder = *encoder;
  ProduceOutcome outcome(inputs);
  client::ProducerOptions producer_options{.topic = options.topic,
                                           .acks = options.acks,
                                           .linger = *linger,
                                           .delivery_timeout = session.timeout(),
                                           .compression = options.compression};
  producer_options.fence = options.fence;
  producer_options.on_delivery = [&](const client::Delivery& delivery) {
    outcome.Add(delivery);
    if (outcome.producer_refused()) session.EndInput();
  };
  auto producer = client::Producer::Open(session.client(), producer_options);
  if (!producer.ok()) return session.Fail(producer.error());

  LineSender sender(session, **producer, outcome, *form, options.partition, headers);
  const client::Error input_error = SendInputs(session, inputs, {.raw = options.raw, .json = options.jsonl || encoder->parts().value}, sender, outcome);
  if (session.interrupted() && !(*producer)->Flush(kQuietWait).ok()) {
    session.Say("waiting for records that are not acknowledged; interrupt again to exit without knowing their outcome");
  }
  const client::Error close_error = (*producer)->Close(session.timeout() + std::chrono::seconds(1));
  const uint64_t written = outcome.written();
  session.Say("produced " + CountText(static_cast<int64_t>(written), "record") +
              (outcome.failed() > 0 ? ", " + std::to_string(outcome.failed()) + " failed" : ""));
  const client::Error record_error = outcome.error();
  const client::Error& error = !record_error.ok() ? record_error : !input_error.ok() ? input_error : close_error;
  const bool stopped_early = !record_error.ok() && input_error.reason() == "USAGE";
  if (stopped_early) session.Fail(input_error);
  if (!error.ok()) {
    const int code = session.Fail(error);
    ReportHealthProblemsAfter(session, error);
    return written > 0 ? kExitPartial : code;
  }
  return session.interrupted() ? kExitInterrupted : kExitOk;
}

}  // namespace

void AddProduceCommand(Command app, Session& session) {
  const Command command = app.AddCommand("produce", "Write each line of standard input, or of files, to a topic as a record");
  auto options = std::make_shared<ProduceOptions>();
  command.AddOption("TOPIC", options->topic, "Topic name").Required();
  command.AddOption("FILE", options->files, "Files to read, with - for standard input; default: standard input");
  command.AddOption("-K,--key-delimiter", options->key_delimiter,
                    "Separator between key and value, such as : or \\t; default: records have no key");
  command.AddFlag("--jsonl", options->jsonl, "Read each line as a JSON object in the format of consume --json").Excludes("--key-delimiter");
  command.AddFlag("--tombstones", options->tombstones, "Send an empty value as a tombstone");
  command.AddOption("-H,--header", options->headers, "Add a header KEY=VALUE to every record; repeatable; default: none").Repeatable();
  command.AddOption("-p,--partition", options->partition, "Target partition, unless a JSON line names one; default: chosen by the key");
  command.AddFlag("--repartition", options->repartition, "Ignore the partitions that JSON lines name").Needs("--jsonl");
  command.AddFlag("--raw", options->raw, "Keep every byte: do not decode UTF-16, strip CR or skip blank lines").Excludes("--jsonl");
  command.AddOption("--delay", options->delay, "Queues deliver each record this long after it is sent, such as 10m; default: at once")
      .ValueName("TIME");
  command.AddOption("--not-before", options->not_before, "Queues deliver the records at this time: 2026-01-31T12:00:00Z; default: at once")
      .Excludes("--delay");
  AddFenceFlag(command, options->fence);
  command.AddChoice("--acks", options->acks, AcksChoices(), "Required acknowledgement: quorum (Kafka's all), leader or none")
      .ValueName("ACKS");
  command.AddChoice("--compression", options->compression, CodecChoices(), "Compression codec for batches: none, lz4 or zstd")
      .ValueName("CODEC");
  command.AddOption("--linger", options->linger, "How long a batch waits for more records");
  AddEncodeFlags(command, options->encoding);
  command.OnParsed([&session, options] { session.action = [&session, options] { return Produce(session, *options); }; });
}

}  // namespace flotilla::cli
