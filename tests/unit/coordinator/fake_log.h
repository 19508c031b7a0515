// A partition in memory. Nothing happens until the test calls Run, and an append stays in flight until the test ends it.
#pragma once

#include <glog/logging.h>

#include <deque>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "server/coordinator/runtime/log.h"
#include "server/errors/refusal.h"

namespace flotilla::coordinator {

class FakeLog final : public Log {
 public:
  Result<Term> LeaderTerm() const override { return term; }
  void ConfirmLeadership(Term asked, Then then) override {
    Post([this, asked, then] { then(!deposed && term.ok() && *term == asked ? Status() : Status(Reason::kNoLeader, "deposed")); });
  }
  void Read(std::optional<Offset> from, std::function<void(const Result<Page>&)> then) override {
    Page page{.records = {}, .next = from.value_or(start_), .high_watermark = end()};
    for (; page.next < end() && page.records.size() < kPageRecords; ++page.next) {
      page.records.emplace_back(page.next, records[page.next.value()]);
    }
    Post([this, page, then, cancels = cancels_] {
      if (cancels == cancels_) then(page);
    });
  }
  Status Append(const v1::RecordSet& batch, Offset expected, Then then) override {
    CHECK(!in_flight_);
    in_flight_ = {.batch = batch, .expected = expected, .then = std::move(then)};
    return {};
  }
  void Cancel() override {
    ++cancels_;
    in_flight_.reset();
  }
  Offset start() const override { return start_; }
  bool Trim(Offset log_start) override {
    CHECK_LE(log_start, end());
    start_ = log_start;
    return true;
  }
  void Post(std::function<void()> task) override { tasks_.push_back(std::move(task)); }

  Offset end() const { return Offset{records.size()}; }
  bool appending() const { return in_flight_.has_value(); }
  void Run() {
    for (; !tasks_.empty(); tasks_.pop_front()) tasks_.front()();
  }
  // Commits the append in flight if it expects the log's end, and then reports `outcome`.
  void CommitOne(const Status& outcome = {}) {
    Run();
    const InFlight append = std::exchange(in_flight_, std::nullopt).value();
    if (append.expected != end()) return append.then(Refuse(Refusal::kOffsetMismatch, "the log ends elsewhere"));
    records.insert(records.end(), append.batch.records().begin(), append.batch.records().end());
    append.then(outcome);
  }
  void CommitAll() {
    for (Run(); appending(); Run()) CommitOne();
  }
  void RefuseOne(const Status& why) {
    Run();
    std::exchange(in_flight_, std::nullopt).value().then(why);
  }

  Result<Term> term = Term{1};
  bool deposed = false;             // and this node has not noticed
  std::vector<v1::Record> records;  // by offset, also the trimmed ones

 private:
  static constexpr size_t kPageRecords = 3;
  struct InFlight {
    v1::RecordSet batch;
    Offset expected;
    Then then;
  };

  Offset start_;
  std::optional<InFlight> in_flight_;
  uint64_t cancels_ = 0;
  std::deque<std::function<void()>> tasks_;
};

}  // namespace flotilla::coordinator
