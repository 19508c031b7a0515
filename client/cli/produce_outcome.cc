#include "client/cli/produce_outcome.h"

#include <algorithm>

#include "client/cpp/coordination.h"
#include "client/text/text_input.h"

namespace flotilla::cli {
namespace {

// Limits on the size of the error report.
constexpr size_t kFailuresMax = 10;
constexpr size_t kLineRangesMax = 8;

bool RefusesTheProducer(const client::Error& error) {
  return error.code() == client::ErrorCode::kPermissionDenied || error.code() == client::ErrorCode::kUnauthenticated ||
         error.reason() == client::reasons::kLockFenced;
}

}  // namespace

void ProduceOutcome::Add(const client::Delivery& delivery) {
  const std::lock_guard lock(mutex_);
  (delivery.error.ok() ? written_ : failed_) += static_cast<uint64_t>(delivery.record_count);
  if (delivery.error.ok()) return;
  // That failure decides the exit code, and must not be left out of the report.
  if (RefusesTheProducer(delivery.error) && !producer_refused_.exchange(true))
    failures_.insert(failures_.begin(), {.error = delivery.error});
  for (const uint64_t tag : delivery.tags) Remember(delivery.error, LineTag::Unpack(tag));
}

void ProduceOutcome::AddFailure(const client::Error& error, LineTag tag) {
  const std::lock_guard lock(mutex_);
  ++failed_;
  Remember(error, tag);
}

void ProduceOutcome::Remember(const client::Error& error, LineTag tag) {
  const auto same = [&error](const Failure& known) { return known.error.message() == error.message(); };
  auto failure = std::find_if(failures_.begin(), failures_.end(), same);
  if (failure == failures_.end()) {
    if (failures_.size() >= kFailuresMax) {
      ++forgotten_;
      return;
    }
    failures_.push_back({.error = error});
    failure = std::prev(failures_.end());
  }
  std::vector<Lines>& lines = failure->lines;
  if (!lines.empty() && lines.back().first.input == tag.input && lines.back().first.line + lines.back().count == tag.line) {
    ++lines.back().count;
  } else if (lines.size() < kLineRangesMax) {
    lines.push_back({.first = tag, .count = 1});
  } else {
    ++failure->more;
  }
}

uint64_t ProduceOutcome::written() const {
  const std::lock_guard lock(mutex_);
  return written_;
}

uint64_t ProduceOutcome::failed() const {
  const std::lock_guard lock(mutex_);
  return failed_;
}

std::string ProduceOutcome::Text(const Failure& failure) const {
  std::string text;
  for (const Lines& lines : failure.lines) {
    text += (text.empty() ? "" : ", ") + TextInput::PositionText(inputs_.at(lines.first.input), lines.first.line);
    if (lines.count > 1) text += " to " + std::to_string(lines.first.line + lines.count - 1);
  }
  if (failure.more > 0) text += " and " + std::to_string(failure.more) + " more";
  return text + ": " + std::string(failure.error.message());
}

client::Error ProduceOutcome::error() const {
  const std::lock_guard lock(mutex_);
  if (failures_.empty()) return {};
  std::string text;
  for (const Failure& failure : failures_) text += (text.empty() ? "" : "\n  ") + Text(failure);
  if (forgotten_ > 0) text += "\n  and " + std::to_string(forgotten_) + " more records failed";
  const client::Error& first = failures_.front().error;
  return client::Error(first.code(), first.reason(), first.retry(), std::move(text));
}

}  // namespace flotilla::cli
