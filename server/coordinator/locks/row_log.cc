#include "server/coordinator/locks/row_log.h"

#include <algorithm>
#include <utility>

namespace flotilla::locks {
namespace {

std::string IdentityOf(const PathRow& row) {
  switch (row.row_case()) {
    case PathRow::kSession: return "s" + row.session().id();
    case PathRow::kClaim: return "c" + std::to_string(row.claim().place());
    case PathRow::kKey: return "k" + row.key().entry().key();
    case PathRow::kReceipt: return "r" + row.receipt().id();
    case PathRow::ROW_NOT_SET: break;
  }
  return {};
}

}  // namespace

void RowLog::Note(const Shared<PathRow>& row) {
  const auto [known, is_new] = by_identity_.try_emplace(IdentityOf(*row));
  if (!is_new) {
    live_bytes_ -= known->second->bytes;
    by_age_.erase(known->second);
  }
  if (row->removed()) {
    by_identity_.erase(known);
    return;
  }
  known->second = by_age_.insert(by_age_.end(), {.row = row, .record = decided(), .bytes = row->ByteSizeLong()});
  live_bytes_ += known->second->bytes;
}

void RowLog::Replayed(Offset at, size_t bytes) {
  appended_.push_back({.at = at, .bytes = bytes});
  window_bytes_ += bytes;
}

void RowLog::Enqueue(std::string record) {
  const uint64_t oldest_needed = by_age_.empty() ? decided() : by_age_.front().record;
  waiting_bytes_ += record.size();
  waiting_.push_back({.record = std::move(record), .oldest_needed = oldest_needed});
}

std::vector<std::string> RowLog::Take(Offset first, size_t bytes_max) {
  std::vector<std::string> records;
  for (size_t bytes = 0; !waiting_.empty() && bytes < bytes_max; waiting_.pop_front()) {
    Waiting& next = waiting_.front();
    bytes += next.record.size();
    waiting_bytes_ -= next.record.size();
    Replayed(first + records.size(), next.record.size());
    records.push_back(std::move(next.record));
    for (; first_appended_ < std::min(next.oldest_needed, first_in_window_); ++first_appended_) appended_.pop_front();
  }
  return records;
}

std::optional<std::vector<Shared<PathRow>>> RowLog::Overdue(Offset end, size_t bytes_max) {
  for (; first_in_window_ < taken(); ++first_in_window_) {
    const Appended& oldest = appended_[first_in_window_ - first_appended_];
    if (window_bytes_ <= 2 * live_bytes_ + slack_.bytes && end - oldest.at <= 2 * row_count() + slack_.records) break;
    window_bytes_ -= oldest.bytes;
  }
  std::vector<Shared<PathRow>> rows;
  size_t bytes = 0;
  for (auto at = by_age_.begin(); at != by_age_.end() && at->record < first_in_window_ && bytes < bytes_max; ++at) {
    bytes += at->bytes;
    rows.push_back(at->row);
  }
  const bool last_has_left = decided() != 0 && first_in_window_ == decided();
  return rows.empty() && !last_has_left ? std::nullopt : std::optional(std::move(rows));
}

}  // namespace flotilla::locks
