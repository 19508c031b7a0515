#include "server/daemon/log_export.h"

#include <algorithm>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <ostream>
#include <set>
#include <utility>
#include <vector>

#include "flotilla/v1/records.pb.h"
#include "server/metadata/metadata_machine.h"
#include "server/partition/compaction/compacted_records.h"
#include "server/partition/transactions/transaction_marker.h"
#include "storage/base/base64.h"
#include "storage/base/utf8.h"
#include "storage/rocks/stopped_store.h"

namespace flotilla {
namespace {

nlohmann::ordered_json JsonOfBytes(bool present, const std::string& bytes) {
  if (!present) return nullptr;
  if (IsUtf8(bytes)) return bytes;
  return {{"base64", ToBase64(bytes)}};
}

class LogExporter {
 public:
  LogExporter(const storage::LogReader& logs, const storage::GroupState& state, Offset from, std::ostream& out)
      : logs_(logs), state_(state), out_(out), next_(from) {
    const std::string& label = state.identity.label;  // "orders/3"
    const size_t slash = label.rfind('/');
    position_ = {{"topic", label.substr(0, slash)}, {"partition", nlohmann::ordered_json::parse(label.substr(slash + 1), nullptr, false)}};
  }

  // Compaction appends the surviving records of the trimmed log again, so the lowest offsets may be in the last entries.
  Status Run() {
    FLOTILLA_RETURN_IF_ERROR(ForEachEntry(&LogExporter::Survey));
    for (const auto& [from, index] : compacted_) {
      FLOTILLA_ASSIGN_OR_RETURN(const std::vector<storage::Entry> entries, logs_.Read(state_.group, index, index + 1, {}));
      FLOTILLA_RETURN_IF_ERROR(PrintRecords(entries.front(), state_.bounds.start.end_offset));
    }
    FLOTILLA_RETURN_IF_ERROR(ForEachEntry(&LogExporter::PrintIfNew));
    return out_.flush() ? Status() : Status(Reason::kStorageFailed, "the records cannot be written to the standard output");
  }
  uint64_t printed() const { return printed_; }
  uint64_t undecided() const { return undecided_; }

 private:
  Status ForEachEntry(Status (LogExporter::*visit)(const storage::Entry&)) {
    const LogIndex end = state_.bounds.last_index() + 1;
    for (LogIndex next = state_.bounds.first_index(); next < end && out_;) {
      FLOTILLA_ASSIGN_OR_RETURN(const std::vector<storage::Entry> entries, logs_.Read(state_.group, next, end, {}));
      for (const storage::Entry& entry : entries) FLOTILLA_RETURN_IF_ERROR((this->*visit)(entry));
      next = next + entries.size();
    }
    return {};
  }

  Status Survey(const storage::Entry& entry) {
    if (partition::IsCompactedEntry(entry.header)) {
      FLOTILLA_ASSIGN_OR_RETURN(const partition::CompactedHeader header, partition::DecodeCompactedHeader(entry.payload.view()));
      compacted_.emplace(header.from, entry.index());
    } else if (entry.header.kind == storage::EntryKind::kControl && partition::IsMarkerEntry(entry.payload.view())) {
      FLOTILLA_ASSIGN_OR_RETURN(const std::vector<TransactionMarker> markers, partition::DecodeMarkers(entry.payload.view()));
      for (const TransactionMarker& marker : markers) outcomes_.emplace(marker.id, marker.outcome);
    }
    return {};
  }

  Status PrintIfNew(const storage::Entry& entry) {
    return entry.header.has_records() ? PrintRecords(entry, state_.bounds.end.end_offset) : Status();
  }

  // Those at offsets in [next_, end).
  Status PrintRecords(const storage::Entry& entry, Offset end) {
    FLOTILLA_ASSIGN_OR_RETURN(const partition::CompactedBatch batch, partition::OpenEntry(entry));
    for (const partition::CompactedRun& run : batch.runs) {
      const auto outcome = outcomes_.find(run.header.transaction);
      if (outcome != outcomes_.end() && outcome->second != TransactionOutcome::kCommitted) continue;
      v1::RecordSet set;
      if (!set.ParseFromArray(run.records.view().data(), static_cast<int>(run.records.size()))) {
        return Status(Reason::kDataLoss, "the records of entry " + std::to_string(entry.index().value()) + " do not decode");
      }
      Offset offset = run.base_offset;
      for (const v1::Record& record : set.records()) {
        if (offset >= next_ && offset < end) {
          Print(record, offset, run.header);
          if (run.header.transaction != TransactionId{} && outcome == outcomes_.end()) ++undecided_;
        }
        ++offset;
      }
    }
    return {};
  }

  void Print(const v1::Record& record, Offset offset, const partition::BatchHeader& batch) {
    const bool own_time = record.has_timestamp_ms() && batch.timestamp_type == partition::TimestampType::kCreateTime;
    nlohmann::ordered_json line = position_;
    line["offset"] = offset.value();
    line["timestamp_ms"] = own_time ? record.timestamp_ms() : batch.append_timestamp_ms;
    line["key"] = JsonOfBytes(record.has_key(), record.key());
    line["value"] = JsonOfBytes(record.has_value(), record.value());
    for (const v1::Header& header : record.headers()) {
      line["headers"].push_back({{"key", header.key()}, {"value", JsonOfBytes(!header.value_is_null(), header.value())}});
    }
    out_ << line.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace) << '\n';
    next_ = offset + 1;
    ++printed_;
  }

  const storage::LogReader& logs_;
  const storage::GroupState& state_;
  std::ostream& out_;
  nlohmann::ordered_json position_;
  std::set<std::pair<Offset, LogIndex>> compacted_;  // entries, by the first offset that they cover
  std::map<TransactionId, TransactionOutcome> outcomes_;
  Offset next_;
  uint64_t printed_ = 0;
  uint64_t undecided_ = 0;
};

}  // namespace

int ExportLog(const LogExportOptions& options, const Talk& talk) {
  const GroupId group{options.group};
  if (group == metadata::kMetadataGroup) {
    return Fail(Status(Reason::kInvalidArgument, "group 0 is the metadata, and has no records; print it with dump-log --payloads"), talk);
  }
  const Result<std::unique_ptr<storage::StoppedStore>> store = storage::StoppedStore::Open(options.directory);
  if (!store.ok()) return Fail(store.status(), talk);
  const Result<storage::GroupState> state = (*store)->logs().Load(group);
  if (!state.ok()) return Fail(state.status(), talk);
  LogExporter exporter((*store)->logs(), *state, Offset{options.from_offset}, talk.out);
  if (const Status exported = exporter.Run(); !exported.ok()) return Fail(exported, talk);
  talk.err << "exported " << exporter.printed() << " records of " << state->identity.label;
  if (exporter.undecided() != 0) talk.err << "; " << exporter.undecided() << " are of transactions whose outcome this log does not have";
  if (const Offset start = state->bounds.start.end_offset; start.value() > options.from_offset) {
    talk.err << "; below offset " << start << " this log has only compacted records, and no tiered ones";
  }
  talk.err << '\n';
  return 0;
}

}  // namespace flotilla
