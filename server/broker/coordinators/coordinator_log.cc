#include "server/broker/coordinators/coordinator_log.h"

#include <glog/logging.h>

#include <string>
#include <utility>

#include "server/partition/batch.h"

namespace flotilla::broker {
namespace {

constexpr size_t kLoadPageBytes = 4 * flotilla::limits::kMiB;
constexpr Duration kLogAttemptTimeout = std::chrono::seconds(10);

Result<coordinator::Log::Page> DecodeLogPage(const AttemptAnswer& answer) {
  if (!answer.status.ok()) return answer.status;
  const auto& read = std::get<partition::FetchResult>(answer.result);
  coordinator::Log::Page page{.records = {}, .next = read.next_offset, .high_watermark = read.high_watermark};
  for (const partition::FetchedBatch& batch : read.batches) {
    v1::RecordSet set;
    if (!set.ParseFromArray(batch.records.view().data(), static_cast<int>(batch.records.size()))) {
      return Status(Reason::kDataLoss, "the records at offset " + std::to_string(batch.base_offset.value()) + " do not decode");
    }
    Offset at = batch.base_offset;
    for (v1::Record& record : *set.mutable_records()) {
      if (at >= read.start_offset) page.records.emplace_back(at, std::move(record));
      ++at;
    }
  }
  return page;
}

}  // namespace

CoordinatorLog::~CoordinatorLog() {
  Cancel();
  if (partition::Partition* replica = around_.replicas.Find(group_)) replica->Forget(static_cast<partition::TrimSink&>(*this));
}

Result<Term> CoordinatorLog::LeaderTerm() const {
  const partition::Partition* replica = around_.replicas.Find(group_);
  if (replica == nullptr) return Status(Reason::kNoLeader, "this node is not the coordinator; retry shortly");
  FLOTILLA_RETURN_IF_ERROR(replica->MayServe());
  return replica->status().leadership.term;
}

void CoordinatorLog::Read(std::optional<Offset> from, std::function<void(const Result<Page>&)> then) {
  const partition::StartPosition position = from ? partition::StartPosition(*from) : partition::StartPosition(partition::Earliest{});
  Start(ForwardFetch{.start = position, .min_bytes = 1, .max_wait = Duration::zero(), .max_bytes = kLoadPageBytes},
        [then = std::move(then)](const AttemptAnswer& answer) { then(DecodeLogPage(answer)); });
}

Status CoordinatorLog::Append(const v1::RecordSet& records, Offset expected, Then then) {
  Result<partition::PreparedBatch> batch = partition::PrepareBatch(partition::RecordBuffer::CopyOf(records.SerializeAsString()), {});
  if (!batch.ok()) return batch.status();
  Start(ForwardAppend{.batch = *std::move(batch),
                      .producer = {},
                      .after = {},
                      .link = {},
                      .acks = partition::Acks::kQuorum,
                      .expected_next_offset = expected},
        [then = std::move(then)](const AttemptAnswer& answer) { then(answer.status); });
  return {};
}

void CoordinatorLog::Start(Attempt::Operation operation, OnAnswer then) {
  on_answer_ = std::move(then);
  ticket_ = around_.dispatcher.Start({.partition = partition_,
                                      .group = group_,
                                      .deadline = around_.time.In(kLogAttemptTimeout),
                                      .caller = nullptr,
                                      .require_leader = true,
                                      .operation = std::move(operation)},
                                     ++token_, *this);
}

void CoordinatorLog::OnAttempt(uint64_t token, AttemptAnswer answer) {
  if (token != token_) return;
  ticket_ = 0;
  std::exchange(on_answer_, nullptr)(answer);
}

void CoordinatorLog::Cancel() {
  if (ticket_ != 0) around_.dispatcher.Cancel(std::exchange(ticket_, 0));
  ++token_;
}

Offset CoordinatorLog::start() const {
  const partition::Partition* replica = around_.replicas.Find(group_);
  return replica == nullptr ? Offset{} : replica->log_start();
}

bool CoordinatorLog::Trim(Offset log_start) {
  partition::Partition* replica = around_.replicas.Find(group_);
  if (replica == nullptr || std::exchange(trimming_, true)) return false;
  replica->Trim(log_start, 0, *this);
  return true;
}

void CoordinatorLog::OnTrimmed(uint64_t /*token*/, const Status& status, Offset /*log_start_offset*/) {
  LOG_IF(WARNING, !status.ok()) << "event=coordinator_not_trimmed group=" << group_ << " reason=\"" << status << '"';
  trimming_ = false;
}

}  // namespace flotilla::broker
