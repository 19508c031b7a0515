#include "tests/sim/broker/commit_clients.h"

#include <functional>

namespace flotilla::sim::broker {
namespace {

constexpr char kCommitMethod[] = "TransactionService/Commit";
constexpr int64_t kUnreachableOffset = 1'000'000'000;
constexpr Time kWorkerSession = 5 * kSecond;

}  // namespace

// --- AtomicWriter

void AtomicWriter::Start() {
  ++facts_.input_writers;
  Next();
}

void AtomicWriter::Next() {
  if (stopped_) {
    --facts_.input_writers;
    return;
  }
  if (!facts_.topics_exist) return Soon([this] { Next(); });
  if (random_.OneIn(3)) Lookup(AnyOwnKey(), [](bool) {});
  if (random_.OneIn(4)) CommitOnce();
  const uint64_t transaction = ledger_.Begin();
  v1::CommitRequest request;
  request.set_transactional_id("atomic-" + std::to_string(number()));
  request.set_sequence(++sequence_);
  for (uint64_t count = random_.Between(1, 3); count > 0; --count) {
    *request.add_writes() = Write(transaction, {.partition = {kInputTopic, AnyPartition()}});
  }
  *request.add_writes() = WriteOwnKey(transaction);
  if (random_.OneIn(6)) {
    request.mutable_writes(0)->mutable_items(0)->set_expected_next_offset(kUnreachableOffset);
  } else {
    ledger_.CommitRequested(transaction);
  }
  if (random_.OneIn(5)) Call<v1::CommitResponse>(kCommitMethod, request, [](const auto&, const auto&) {});
  Commit(transaction, request);
}

void AtomicWriter::CommitOnce() {
  const uint64_t transaction = ledger_.Begin();
  v1::CommitRequest request;
  for (int32_t i = 0; i < kPartitions; ++i) *request.add_writes() = Write(transaction, {.partition = {kOutputTopic, i}});
  ledger_.CommitRequested(transaction);
  Call<v1::CommitResponse>(kCommitMethod, request, [this, transaction](const auto& outcome, const auto& response) {
    if (response.committed()) ledger_.Committed(transaction);
    if (outcome.nothing_done()) ledger_.Aborted(transaction);
  });
}

void AtomicWriter::Commit(uint64_t transaction, const v1::CommitRequest& request) {
  Call<v1::CommitResponse>(kCommitMethod, request, [this, transaction, request](const auto& outcome, const auto& response) {
    if (response.committed()) {
      world_.tally().Add(response.deduplicated() ? "atomic write deduplicated" : "atomic write committed");
      ledger_.Committed(transaction);
    } else if (Is(outcome, v1::ERROR_REASON_OFFSET_MISMATCH)) {
      world_.tally().Add("atomic write aborted");
      ledger_.Aborted(transaction);
    } else {
      return Retry(outcome, std::bind_front(&AtomicWriter::Commit, this, transaction, request));
    }
    Soon([this] { Next(); });
  });
}

// --- CommitWorker

void CommitWorker::Start() { Restart(); }

void CommitWorker::Restart() {
  member_ = "worker-" + std::to_string(number()) + "-" + std::to_string(++incarnation_);
  token_.clear();
  Soon([this] { Poll(); });
}

void CommitWorker::Poll() {
  if (facts_.finished) return;
  if (!facts_.topics_exist) return Soon([this] { Poll(); });
  v1::PollRequest request;
  request.set_group(kCommitGroup);
  request.add_topics(kInputTopic);
  request.set_member(member_);
  request.set_done(token_);
  request.set_transactional(true);
  request.set_session_ms(static_cast<int32_t>(kWorkerSession / kMillisecond));
  request.set_max_wait_ms(static_cast<int32_t>(random_.Below(1000)));
  request.set_max_records(stopped_ ? 100 : static_cast<int32_t>(random_.Between(1, 8)));
  Call<v1::PollResponse>("GroupService/Poll", request, [this](const auto& outcome, const auto& polled) {
    outcome.ok() ? Process(polled) : Retry(outcome, std::bind_front(&CommitWorker::Poll, this));
  });
}

void CommitWorker::Process(const v1::PollResponse& polled) {
  token_ = polled.token();
  if (polled.records().empty()) return Soon([this] { Poll(); });
  const uint64_t transaction = ledger_.Begin();
  v1::CommitRequest request;
  request.set_group(kCommitGroup);
  request.set_member(member_);
  request.set_done(token_);
  for (const v1::PolledRecord& record : polled.records()) {
    v1::Record input;
    input.set_value(record.value());
    ledger_.Saw({kInputTopic, record.partition()}, record.offset(), NumberIn(input));
    *request.add_writes() = WriteOutput(transaction, kCommitGroup, NumberIn(input));
  }
  if (!stopped_ && random_.OneIn(10)) return Poll();  // processing failed
  if (!stopped_ && random_.OneIn(60)) return Restart();
  const Time stall = !stopped_ && random_.OneIn(30) ? About(kWorkerSession) : 1;
  world_.events().After(stall, [this, transaction, request] { Commit(transaction, request, true); });
}

void CommitWorker::Commit(uint64_t transaction, const v1::CommitRequest& request, bool first_attempt) {
  ledger_.CommitRequested(transaction);
  // An impatient worker polls while its Commit is in flight, so two tokens compete for the same records.
  const bool impatient = first_attempt && !stopped_ && random_.OneIn(8);
  Call<v1::CommitResponse>(kCommitMethod, request, [=, this](const auto& outcome, const auto& response) {
    if (outcome.ok()) world_.tally().Add(response.committed() ? "polled records committed" : "outdated token rejected");
    // An equal token may have committed other output records.
    if (response.committed() && !response.deduplicated()) ledger_.Committed(transaction);
    const bool retries = !outcome.ok() && !impatient && !random_.OneIn(3);
    // A group remembers only a member's last token, and the node may have repeated the call after the next one committed.
    const bool without_effect = first_attempt && (outcome.ok() ? !response.committed() && !impatient : outcome.nothing_done());
    if (retries) return Retry(outcome, std::bind_front(&CommitWorker::Commit, this, transaction, request, without_effect));
    if (without_effect) ledger_.Aborted(transaction);
    if (!impatient) outcome.ok() ? Poll() : Retry(outcome, std::bind_front(&CommitWorker::Poll, this));
  });
  if (impatient) Poll();
}

}  // namespace flotilla::sim::broker
