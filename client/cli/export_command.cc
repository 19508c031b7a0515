// `export`: writes records to a file, as JSON lines or Parquet.
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <system_error>
#include <utility>

#include "client/cli/account_text.h"
#include "client/cli/commands.h"
#include "client/cli/copy_options.h"
#include "client/cli/exit_codes.h"
#include "client/cli/files.h"
#include "client/cli/schema_options.h"
#include "client/cli/tier_place.h"
#include "client/copy/backup/errors.h"
#include "client/copy/clusters.h"
#include "client/copy/export/export.h"
#include "client/copy/export/parquet_writer.h"
#include "client/copy/holes.h"
#include "client/text/record_text.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

enum class ExportFormat : uint8_t { kByName, kJsonLines, kParquet };

struct ExportArguments {
  std::vector<std::string> topics;
  std::string to = "-";
  ExportFormat format = ExportFormat::kByName;
  std::string since;
  std::string until;
  TierPlace from;
  bool base64 = false;
  DecodeFlags decoding;
  std::unique_ptr<ReportingDecoder> decoder;  // for `decoding`, while the command runs

  bool parquet() const { return format == ExportFormat::kByName ? LowerCase(to).ends_with(".parquet") : format == ExportFormat::kParquet; }
};

// A file that gets its name only when it is complete.
class ExportFile {
 public:
  ExportFile(std::string path, mode_t mode)
      : path_(std::move(path)),
        partial_(path_ + ".partial-" + std::to_string(::getpid())),
        descriptor_(::open(partial_.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode)),
        open_error_(descriptor_ < 0 ? errno : 0) {}
  ~ExportFile() {
    buffer_.reset();
    if (descriptor_ >= 0) ::close(descriptor_), ::unlink(partial_.c_str());
  }
  ExportFile(const ExportFile&) = delete;
  ExportFile& operator=(const ExportFile&) = delete;

  std::ostream& out() { return out_; }
  client::Error error() const { return ErrorOf(open_error_ != 0 ? open_error_ : buffer_->error()); }
  client::Error Finish() {
    if (!out_.flush()) return error();
    return ErrorOf(::fsync(descriptor_) == 0 && ::rename(partial_.c_str(), path_.c_str()) == 0 ? 0 : errno);
  }

 private:
  client::Error ErrorOf(int number) const {
    if (number == 0) return {};
    return copy::BackupError(client::ErrorCode::kUnknown, "WRITE_FAILED",
                             "cannot write " + path_ + ": " + std::generic_category().message(number));
  }

  const std::string path_;
  const std::string partial_;
  const int descriptor_;
  const int open_error_;
  std::optional<OutputFile> buffer_{std::in_place, descriptor_};
  std::ostream out_{&*buffer_};
};

std::vector<copy::ParquetColumn> ExportColumns(bool with_schemas) {
  using Type = copy::ParquetType;
  std::vector<copy::ParquetColumn> columns = {{.name = "topic", .type = Type::kText},
                                              {.name = "partition", .type = Type::kInt32},
                                              {.name = "offset", .type = Type::kInt64},
                                              {.name = "timestamp", .type = Type::kTimestampMillis},
                                              {.name = "key", .type = Type::kBytes, .optional = true},
                                              {.name = "value", .type = Type::kBytes, .optional = true},
                                              {.name = "headers", .type = Type::kText, .optional = true}};
  if (with_schemas) {
    for (const char* name : {"key_schema", "value_schema"}) columns.push_back({.name = name, .type = Type::kText, .optional = true});
  }
  return columns;
}

void AddExportRow(copy::ParquetWriter& file, const std::string& topic, int32_t partition, const client::RecordCursor& record,
                  const DecodedRecord& decoded, bool with_schemas) {
  file.AddBytes(topic);
  file.AddNumber(partition);
  file.AddNumber(record.offset());
  file.AddNumber(record.timestamp_ms());
  file.AddBytes(decoded.key.json.empty() ? record.key() : decoded.key.json);
  file.AddBytes(decoded.value.json.empty() ? record.value() : decoded.value.json);
  const std::string headers = record.headers_count() == 0 ? "" : HeadersJson(record);
  file.AddBytes(headers.empty() ? std::nullopt : std::optional<std::string_view>(headers));
  if (with_schemas) {
    for (const DecodedPart* part : {&decoded.key, &decoded.value}) file.AddBytes(SchemaJson(*part));
  }
}

client::Result<copy::ExportOptions> ExportOptionsOf(Session& session, const ExportArguments& arguments) {
  const int64_t now_ms = SystemClock().WallMillis();
  copy::ExportOptions options{.limits = {.wait = session.timeout(), .wait_option = "--timeout"}};
  if (!arguments.since.empty()) options.since_ms = ParseTime(arguments.since, now_ms);
  if (!arguments.until.empty()) options.until_ms = ParseTime(arguments.until, now_ms).value_or(0);
  for (const std::string& time : {arguments.since, arguments.until}) {
    if (LacksTimeZone(time)) session.Say("warning: '" + time + "' has no time zone and is read as UTC");
  }
  if (options.since_ms >= options.until_ms) return copy::InvalidBackupArgument("--since must be before --until");
  return options;
}

// Returns the number of records. `file` is null for the standard output.
client::Result<int64_t> WriteExport(Session& session, copy::Source& source, const ExportArguments& arguments, ExportFile* file,
                                    copy::Account& account) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const copy::ExportOptions options, ExportOptionsOf(session, arguments));
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::vector<copy::SourceTopic> topics, source.ListTopics(arguments.topics));
  if (client::Error error = CheckTopicsFound(arguments.topics, topics); !error.ok()) return error;
  std::ostream& out = file != nullptr ? file->out() : session.out();
  std::optional<copy::ParquetWriter> parquet;
  const bool with_schemas = arguments.decoding.uses_schemas();
  if (arguments.parquet()) parquet.emplace(out, ExportColumns(with_schemas));
  const copy::RecordWriter write = [&](const std::string& topic, int32_t partition, const client::RecordCursor& record) {
    const DecodedRecord& decoded = arguments.decoder->Decode(topic, partition, record);
    if (parquet) AddExportRow(*parquet, topic, partition, record, decoded, with_schemas);
    else if (arguments.base64) out << Base64RecordJson(topic, partition, record, decoded) << '\n';
    else out << RecordJson(topic, partition, record, SIZE_MAX, decoded) << '\n';
    if (out) return client::Error();
    return file != nullptr ? file->error() : copy::BackupError(client::ErrorCode::kUnknown, "WRITE_FAILED", "the output was lost");
  };
  client::Result<int64_t> records =
      copy::ExportRecords(source, topics, options, write, SystemClock(), CopyDisplay(session).observer(), account);
  if (!records.ok()) return records;
  if (parquet) parquet->Finish();
  if (client::Error error = file != nullptr ? file->Finish() : client::Error(); !error.ok()) return error;
  return records;
}

// Empty: there is none.
std::string ExportTargetProblem(const ExportArguments& arguments, const std::filesystem::file_status& existing) {
  if (arguments.to.contains("://")) return "is a URL; write a local file, and upload that";
  if (exists(existing) && !is_regular_file(existing)) return "is not a regular file; name a file, or -";
  const std::string suffix = LowerCase(std::filesystem::path(arguments.to).extension());
  constexpr std::array kOtherFormats = {".avro", ".bz2", ".csv", ".gz", ".orc", ".tsv", ".xlsx", ".xz", ".zip", ".zst"};
  const bool misleads = arguments.format == ExportFormat::kByName && std::ranges::find(kOtherFormats, suffix) != kOtherFormats.end();
  return misleads ? "names a format that export does not write; use .jsonl or .parquet, or --format" : "";
}

int ExportFrom(Session& session, copy::Source& source, const ExportArguments& arguments, copy::Account account, const std::string& reason) {
  std::optional<ExportFile> file;
  if (arguments.to != "-") {
    std::error_code ignored;
    const std::filesystem::file_status existing = std::filesystem::status(arguments.to, ignored);
    const std::string problem = ExportTargetProblem(arguments, existing);
    if (!problem.empty()) return session.FailUsage("--to " + arguments.to + " " + problem);
    if (!exists(existing)) file.emplace(arguments.to, 0666);
    else if (!session.Confirm("replaces the file " + arguments.to, "replace")) return kExitUsage;
    else file.emplace(std::filesystem::canonical(arguments.to, ignored), static_cast<mode_t>(existing.permissions()));
    if (!file->error().ok()) return session.Fail(file->error());
  }
  const client::Result<int64_t> records = WriteExport(session, source, arguments, file ? &*file : nullptr, account);
  if (!file && session.output_lost()) return kExitOk;  // Session::End reports it
  if (!records.ok()) return FailCopy(session, records.error());
  const std::vector<copy::TopicHole> holes = account.Holes();
  const nlohmann::ordered_json summary = {{"records", *records}, {"holes", HolesJson(holes)}};
  if (file && session.json()) session.out() << summary.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) << '\n';
  for (const copy::TopicHole& one : holes) {
    if (!copy::IsLoss(one.hole) || one.hole.accepted()) session.Say("warning: topic " + one.topic + ", " + copy::DescribeHole(one.hole));
  }
  if (!session.json()) session.Say("exported " + CountText(*records, "record") + (file ? " to " + arguments.to : ""));
  return EndWithAccount(session, account, {.summary = "the export is incomplete", .exit_code = kExitPartial, .reason = reason});
}

int RunExport(Session& session, const ExportArguments& arguments) {
  if (arguments.from.store.place.empty()) {
    if (arguments.topics.empty()) return session.FailUsage("name the topics to export, or an object store with --from");
    if (!arguments.from.cluster_id.empty() || !arguments.from.store.s3_endpoint.empty() || arguments.from.max_epoch) {
      return session.FailUsage("--cluster-id, --max-epoch and --s3-endpoint need --from");
    }
    return ExportFrom(session, *copy::NewFlotillaSource(session.client()), arguments, {}, "COPY_INCOMPLETE");
  }
  const auto tier = OpenedTier::Open(session, arguments.from, {.for_restore = true});
  const auto catalog = tier.ok() ? (*tier)->source().Catalog() : tier.error();
  if (!catalog.ok()) return FailCopy(session, catalog.error());
  return ExportFrom(session, (*tier)->source(), arguments, (*catalog)->NewAccount(arguments.topics), "OBJECT_DAMAGED");
}

int RunExportWithDecoder(Session& session, ExportArguments& arguments) {
  if (arguments.parquet() && (arguments.base64 || !arguments.decoding.integer_headers.empty())) {
    return session.FailUsage("--base64 and --integer-headers apply only to JSON lines");
  }
  auto opened = ReportingDecoder::Open(session, arguments.decoding);
  if (!opened.ok()) return session.Fail(opened.error());
  arguments.decoder = *std::move(opened);
  const int code = RunExport(session, arguments);
  return std::exchange(arguments.decoder, nullptr)->Finish(code);
}

}  // namespace

void AddExportCommand(Command app, Session& session) {
  auto arguments = std::make_shared<ExportArguments>();
  const Command command = app.AddCommand("export", "Write the records of topics to a file, as JSON lines or Parquet");
  command.AddOption("TOPIC", arguments->topics, "Topics, or patterns such as 'orders*'; default: with --from, all")
      .CommaSeparated()
      .Repeatable();
  command.AddOption("--to", arguments->to, "The file to write, or - for the standard output; replacing a file needs a confirmation")
      .ValueName("FILE");
  command.AddChoice("--format", arguments->format,
                    {{.name = "auto", .value = static_cast<int>(ExportFormat::kByName)},
                     {.name = "jsonl", .value = static_cast<int>(ExportFormat::kJsonLines)},
                     {.name = "parquet", .value = static_cast<int>(ExportFormat::kParquet)}},
                    "auto is Parquet for a file named *.parquet, and else JSON lines");
  command.AddFlag("--base64", arguments->base64, "In JSON lines, write text in base64 too, so that each field has one type");
  const auto check_time = [](const std::string& text) { return ParseTime(text, SystemClock().WallMillis()) ? "" : WrongTime(text); };
  command
      .AddOption("--since", arguments->since,
                 "Only records with this timestamp or a later one: 2026-01-31T12:00:00Z, Unix milliseconds, or -10m; default: all")
      .ValueName("TIME")
      .Check(check_time);
  command.AddOption("--until", arguments->until, "Only records with an earlier timestamp; default: all")
      .ValueName("TIME")
      .Check(check_time);
  command
      .AddOption("--from", arguments->from.store.place,
                 "Read tiered topics from their object store: a directory, or s3://BUCKET/PREFIX; default: read from the cluster")
      .ValueName("PLACE");
  AddTierPlaceOptions(command, arguments->from);
  AddMaxEpochOption(command, arguments->from);
  AddDecodeFlags(command, arguments->decoding);
  command.OnParsed([&session, arguments] { session.action = [&session, arguments] { return RunExportWithDecoder(session, *arguments); }; });
}

}  // namespace flotilla::cli
