#include "client/copy/engine.h"

#include <gmock/gmock.h>

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "client/copy/record_digests.h"
#include "storage/base/random.h"
#include "tests/unit/copy/batches.h"

namespace flotilla::copy {
namespace {

class EngineClock final : public Clock {
 public:
  MonotonicTime Now() const override { return now; }
  int64_t WallMillis() const override { return 77; }
  MonotonicTime now = {};
};

struct EngineLog {
  int64_t start = 0;
  int64_t end = 0;
  std::vector<Batch> batches = {};
};

Error EngineTestError(std::string_view reason) { return Error(client::ErrorCode::kUnavailable, reason, client::Retry::kNever, "test"); }

// Returns one batch for each cursor and poll.
class EngineLogReader final : public Reader {
 public:
  explicit EngineLogReader(const EngineLog& log) : log_(log) {}

  void Open(CursorId cursor, const ReadFrom& from, int64_t offset) override {
    offsets[cursor] = offset;
    last_from = from;
  }
  void Close(CursorId cursor) override { offsets.erase(cursor); }
  std::vector<ReadEvent> Poll(size_t /*bytes_max*/, Duration /*timeout*/) override {
    std::vector<ReadEvent> events;
    for (auto& [cursor, offset] : offsets) {
      ReadEvent& event = events.emplace_back(instead.value_or(ReadEvent{}));
      event.cursor = cursor;
      if (!instead) Read(&offset, &event);
    }
    return events;
  }

  std::map<CursorId, int64_t> offsets;
  ReadFrom last_from;
  std::optional<ReadEvent> instead;

 private:
  void Read(int64_t* offset, ReadEvent* event) const {
    event->source_end_offset = log_.end;
    if (*offset < log_.start) {
      event->hole.emplace().set_kind(v1::COPY_HOLE_KIND_TRIMMED);
      event->hole->set_first_offset(*offset);
      event->hole->set_end_offset(log_.start);
    } else if (*offset < log_.end) {
      const auto next = std::find_if(log_.batches.begin(), log_.batches.end(), [&](const Batch& b) { return b.end_offset() > *offset; });
      event->chunk = *SliceChunk({.batches = log_.batches}, *offset, next == log_.batches.end() ? log_.end : next->end_offset());
      *offset = event->chunk->end_offset;
    }
  }

  const EngineLog& log_;
};

// Appends by the rules of a copy. Chunks of closed cursors are still appended.
class EngineLogWriter final : public Writer {
 public:
  enum class Fault : uint8_t { kNone, kLostRequest, kLostResponse, kRefused };

  explicit EngineLogWriter(EngineLog& log) : log_(log) {}

  void Open(CursorId /*cursor*/, const WriteTo& /*to*/) override { ++open_cursors; }
  void Close(CursorId /*cursor*/) override { --open_cursors; }
  void EndOffset(CursorId cursor) override { events_.push_back({.cursor = cursor, .end_offset = log_.end}); }
  void Write(CursorId cursor, Chunk chunk) override { queued.emplace_back(cursor, std::move(chunk)); }
  std::vector<WriteEvent> Poll(Duration /*timeout*/) override {
    for (; !stalled && !queued.empty(); queued.pop_front()) Append(queued.front().first, queued.front().second);
    return std::exchange(events_, {});
  }

  std::deque<std::pair<CursorId, Chunk>> queued;
  bool stalled = false;
  Fault next_fault = Fault::kNone;
  int open_cursors = 0;

 private:
  void Append(CursorId cursor, const Chunk& chunk) {
    const Fault fault = std::exchange(next_fault, Fault::kNone);
    const bool fits = chunk.first_offset == log_.end;
    if (fits && (fault == Fault::kNone || fault == Fault::kLostResponse)) {
      log_.batches.insert(log_.batches.end(), chunk.batches.begin(), chunk.batches.end());
      log_.end = chunk.end_offset;
    }
    if (fault == Fault::kRefused) events_.push_back({.cursor = cursor, .error = EngineTestError("MODE_CHANGED")});
    else if (fault != Fault::kNone || !fits)
      events_.push_back({.cursor = cursor, .error = EngineTestError("OFFSET_MISMATCH"), .resync = true});
    else events_.push_back({.cursor = cursor, .end_offset = chunk.end_offset});
  }

  EngineLog& log_;
  std::vector<WriteEvent> events_;
};

class CopyEngineTest : public ::testing::Test {
 protected:
  using Fault = EngineLogWriter::Fault;

  JobId Start(const Job& job, const EngineOptions& options = {}) {
    if (!engine_) engine_.emplace(reader_, writer_, clock_, options);
    return engine_->Start(job);
  }
  // Each step takes 10 ms.
  JobProgress Steps(JobId job, int count = 100) {
    for (int i = 0; i < count; ++i) {
      engine_->Step();
      clock_.now += std::chrono::milliseconds(10);
    }
    return engine_->Progress(job);
  }
  void FillSource(int batches, size_t value_bytes) {
    source_ = {.end = batches};
    for (int i = 0; i < batches; ++i) source_.batches.push_back(BatchOfValues(i, {std::string(value_bytes, 'v')}));
  }
  std::vector<std::string> Copied() const { return OffsetsAndValues(sink_.batches); }

  EngineClock clock_;
  EngineLog source_{.end = 12, .batches = {BatchOfValues(0, {"a", "b", "c"}), BatchOfValues(7, {"d", "e"})}};
  EngineLog sink_;
  EngineLogReader reader_{source_};
  EngineLogWriter writer_{sink_};
  std::optional<Engine> engine_;
};

TEST_F(CopyEngineTest, AfterAReadErrorAJobContinuesOnlyIfTheSourceStillHasItsLastRecord) {
  const JobId job = Start({.check = DivergenceCheck{.by_content = true}});
  const auto reconnect = [&](const std::string& last_value) {
    reader_.instead = ReadEvent{.error = EngineTestError("UNREACHABLE"), .retrying = true};
    EXPECT_FALSE(Steps(job, 20).checked);
    source_.batches.back() = BatchOfValues(source_.batches.back().base_offset, {"d", last_value});
    source_.batches.push_back(BatchOfValues(std::exchange(source_.end, source_.end + 2), {"d", "e"}));
    reader_.instead.reset();
    return Steps(job);
  };
  Steps(job);
  EXPECT_TRUE(reconnect("e").checked);
  EXPECT_EQ(sink_.end, 14);
  EXPECT_EQ(reconnect("another").hole.kind(), v1::COPY_HOLE_KIND_DIVERGED);
  EXPECT_EQ(sink_.end, 14);
}

TEST_F(CopyEngineTest, ALastRecordThatTheSourceLacksIsADivergenceUnlessItWasCompactedOrTrimmed) {
  sink_.end = source_.end;
  const auto state_after = [&](const DivergenceCheck& check) { return Steps(Start({.stop_offset = source_.end, .check = check})).state; };
  EXPECT_EQ(state_after({.last_record = RecordMark{.offset = 8, .append_timestamp_ms = 1007}}), JobState::kDone);
  EXPECT_EQ(state_after({.last_record = RecordMark{.offset = 8, .append_timestamp_ms = 999}}), JobState::kHole);
  EXPECT_EQ(state_after({.last_record = RecordMark{.offset = 5}}), JobState::kHole);
  EXPECT_EQ(state_after({.compacted = true, .last_record = RecordMark{.offset = 5}}), JobState::kDone);
  source_.start = 7;
  EXPECT_EQ(state_after({.last_record = RecordMark{.offset = 5}}), JobState::kDone);
}

TEST_F(CopyEngineTest, DigestsShowTheFirstRecordThatDiffersOrIsOnOneSideOnly) {
  using Difference = DigestComparison::Difference;
  const auto digest = [&] { return ReadDigests(reader_, {{.from = {}, .end_offset = 12}}, clock_, {}, [] { return Error(); })->at(0); };
  const RangeDigest original = digest();
  EXPECT_EQ(CompareDigests(original, original, {}).compared_records, 5);
  source_.batches = {BatchOfValues(0, {"a", "b"}, client::Codec::kZstd), BatchOfValues(7, {"d", "other"})};
  const RangeDigest changed = digest();
  EXPECT_THAT(CompareDigests(original, changed, {}), testing::FieldsAre(2, 12, Difference::kOnlyInSource, 2));
  EXPECT_THAT(CompareDigests(changed, original, {}), testing::FieldsAre(2, 12, Difference::kOnlyInCopy, 2));
  EXPECT_THAT(CompareDigests(original, changed, {.compacted = true}), testing::FieldsAre(4, 12, Difference::kContent, 8));
  source_.start = 7;
  EXPECT_THAT(CompareDigests(original, digest(), {}), testing::FieldsAre(0, 7, Difference::kNone, 7));
  EXPECT_THAT(reader_.offsets, testing::IsEmpty());
}

TEST_F(CopyEngineTest, CopiesRecordsAndGapsAndFollowsTheSource) {
  const JobId job = Start({});
  const JobProgress progress = Steps(job);
  EXPECT_THAT(Copied(), ::testing::ElementsAre("0=a", "1=b", "2=c", "7=d", "8=e"));
  EXPECT_EQ(progress.state, JobState::kRunning);
  EXPECT_EQ(progress.end_offset, 12);
  EXPECT_EQ(progress.source_end_offset, 12);
  EXPECT_EQ(progress.records, 5U);
  EXPECT_EQ(progress.append_timestamp_ms, 1007);
  source_.batches.push_back(BatchOfValues(source_.end++, {"f"}));
  EXPECT_EQ(Steps(job).end_offset, 13);
}

TEST_F(CopyEngineTest, StartsAtTheSinksEndAndStopsInsideABatch) {
  sink_.end = 2;
  EXPECT_EQ(Steps(Start({.from = {}, .to = {}, .stop_offset = 8})).state, JobState::kDone);
  EXPECT_THAT(Copied(), ::testing::ElementsAre("2=c", "7=d"));
  EXPECT_EQ(sink_.end, 8);
  EXPECT_TRUE(reader_.offsets.empty());
  EXPECT_EQ(writer_.open_cursors, 0);
}

TEST_F(CopyEngineTest, AHoleStopsTheJobUntilItIsSkipped) {
  source_.start = 8;
  const JobProgress stopped = Steps(Start({}));
  EXPECT_EQ(stopped.state, JobState::kHole);
  EXPECT_EQ(stopped.hole.end_offset(), 8);
  EXPECT_EQ(stopped.hole.time_ms(), 77);
  EXPECT_EQ(sink_.end, 0);
  Steps(Start({.from = {}, .to = {}, .skip_to_offset = 8}));
  EXPECT_THAT(Copied(), ::testing::ElementsAre("8=e"));
}

TEST_F(CopyEngineTest, RecordsThatTheSinkLosesBelowASkippedHoleAreANewHole) {
  sink_.end = 3;
  source_.start = 8;
  const JobId job = Start({.from = {}, .to = {}, .skip_from_offset = 3, .skip_to_offset = 8});
  EXPECT_EQ(Steps(job).end_offset, 12);
  sink_ = {.end = 1};  // an unsafe recovery
  source_.batches.push_back(BatchOfValues(source_.end++, {"f"}));
  const JobProgress progress = Steps(job);
  EXPECT_EQ(progress.state, JobState::kHole);
  EXPECT_EQ(progress.hole.first_offset(), 1);
  EXPECT_EQ(sink_.end, 1);
}

TEST_F(CopyEngineTest, ASkipEndsAtTheStopOffset) {
  EXPECT_EQ(Steps(Start({.from = {}, .to = {}, .skip_to_offset = 8, .stop_offset = 5})).state, JobState::kDone);
  EXPECT_EQ(sink_.end, 5);
}

TEST_F(CopyEngineTest, AHoleWaitsForTheChunksBeforeIt) {
  writer_.stalled = true;
  const JobId job = Start({});
  Steps(job, 2);
  source_.start = 8;
  EXPECT_EQ(Steps(job).state, JobState::kRunning);
  writer_.stalled = false;
  const JobProgress progress = Steps(job);
  EXPECT_EQ(progress.hole.first_offset(), 3);
  EXPECT_EQ(progress.end_offset, 3);
}

TEST_F(CopyEngineTest, RecordsThatAnotherCopierHasCopiedAreNoHole) {
  const JobId job = Start({});
  Steps(job, 1);
  source_.start = sink_.end = 8;
  EXPECT_EQ(Steps(job).state, JobState::kRunning);
  EXPECT_THAT(Copied(), ::testing::ElementsAre("8=e"));
}

TEST_F(CopyEngineTest, AppendTimesDoNotFallAfterALostResponse) {
  writer_.next_fault = Fault::kLostResponse;
  EXPECT_EQ(Steps(Start({})).records, 5U);
  EXPECT_EQ(reader_.last_from.append_time_min_ms, 1000);
}

TEST_F(CopyEngineTest, ARefusedAppendFailsTheJob) {
  writer_.next_fault = Fault::kRefused;
  const JobProgress progress = Steps(Start({}));
  EXPECT_EQ(progress.state, JobState::kFailed);
  EXPECT_EQ(progress.error.reason(), "MODE_CHANGED");
}

TEST_F(CopyEngineTest, AReaderThatSkipsOffsetsFailsTheJob) {
  reader_.instead = ReadEvent{.chunk = Chunk{.first_offset = 3, .end_offset = 9}};
  EXPECT_EQ(Steps(Start({})).state, JobState::kFailed);
  EXPECT_EQ(sink_.end, 0);
}

TEST_F(CopyEngineTest, ATransientErrorIsShownUntilTheReaderRecovers) {
  sink_.end = 12;
  reader_.instead = ReadEvent{.error = EngineTestError("UNREACHABLE"), .retrying = true};
  const JobId job = Start({});
  EXPECT_EQ(Steps(job).error.reason(), "UNREACHABLE");
  reader_.instead.reset();
  EXPECT_TRUE(Steps(job).error.ok());
}

TEST_F(CopyEngineTest, ASlowSinkStopsTheReading) {
  FillSource(50, 10'000);
  writer_.stalled = true;
  const JobId job = Start({}, {.in_flight_bytes_max = 35'000});
  Steps(job);
  EXPECT_EQ(writer_.queued.size(), 4U);
  engine_->Remove(job);
  writer_.queued.clear();
  writer_.stalled = false;
  EXPECT_EQ(Steps(Start({})).end_offset, 50);
}

TEST_F(CopyEngineTest, TheRateIsLimitedAlsoAfterAnIdleTime) {
  const JobId job = Start({}, {.bytes_per_second = 10'000});
  source_ = {};
  Steps(job, 1000);
  FillSource(100, 1000);
  EXPECT_THAT(Steps(job, 300).bytes, ::testing::AllOf(::testing::Ge(29'000U), ::testing::Le(33'000U)));
}

TEST_F(CopyEngineTest, TwoCopiersWithLostAppendsMakeAnEqualCopy) {
  for (uint64_t seed = 0; seed < 20; ++seed) {
    Random random(seed);
    source_ = sink_ = {};
    for (int i = 0; i < 20; ++i) {
      source_.batches.push_back(BatchOfValues(source_.end, std::vector(random.Between(1, 3), std::to_string(i))));
      source_.end = source_.batches.back().end_offset() + static_cast<int64_t>(random.Below(3));
    }
    EngineLogReader other_reader(source_);
    EngineLogWriter other_writer(sink_);
    Engine other(other_reader, other_writer, clock_, {});
    const Job whole{.from = {}, .to = {}, .stop_offset = source_.end};
    const JobId other_job = other.Start(whole);
    const JobId job = Start(whole);
    for (int step = 0; step < 200; ++step) {
      for (EngineLogWriter* writer : {&writer_, &other_writer}) {
        writer->stalled = random.OneIn(2);
        writer->next_fault = random.OneIn(8) ? Fault::kLostRequest : random.OneIn(8) ? Fault::kLostResponse : Fault::kNone;
      }
      other.Step();
      Steps(job, 1);
    }
    writer_.stalled = other_writer.stalled = false;
    for (int step = 0; step < 500; ++step) {
      other.Step();
      Steps(job, 1);
    }
    EXPECT_EQ(engine_->Progress(job).state, JobState::kDone) << seed;
    EXPECT_EQ(other.Progress(other_job).state, JobState::kDone) << seed;
    EXPECT_EQ(Copied(), OffsetsAndValues(source_.batches)) << seed;
  }
}

}  // namespace
}  // namespace flotilla::copy
