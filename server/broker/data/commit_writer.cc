#include "server/broker/data/commit_writer.h"

#include <string>
#include <utility>

#include "server/broker/data/produce_split.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

// Splitting this much takes some tens of microseconds, about as long as the two thread switches to a worker and back.
constexpr size_t kSplitInlineBytesMax = 64 * flotilla::limits::kKiB;

// Whether newer metadata may have the topic, its partitions or its setting `transactions`.
bool MayBeDueToStaleMetadata(const Status& error) {
  const Refusal refusal = RefusalOf(error);
  return refusal == Refusal::kTopicNotFound || refusal == Refusal::kPartitionNotFound || refusal == Refusal::kTransactionsDisabled ||
         error.Detail("field") == "partition_count";
}

}  // namespace

// The appends of one attempt at a Commit. They share a session, so the writes to a partition keep their order.
class CommitWriter::Appends final : private ProduceSink {
 public:
  using Done = std::function<void(Result<std::vector<v1::ProduceResponse>>)>;

  Appends(CommitWriter& writer, uint64_t number, Done done)
      : writer_(writer), number_(number), done_(std::move(done)), session_(writer.around_, writer.totals_, *this) {}

  void Submit(std::vector<ProduceCommand> commands, const Caller& caller) {
    responses_.resize(commands.size());
    in_flight_ = commands.size();
    if (commands.empty()) return PostFinish();
    for (size_t write = 0; write < commands.size(); ++write) session_.Submit(std::move(commands[write]), caller, write);
  }

  void Finish() {
    if (const Status error = FirstErrorOf(responses_); !error.ok()) return done_(error);
    done_(std::move(responses_));
  }

 private:
  void OnProduced(uint64_t write, v1::ProduceResponse response) override {
    responses_[write] = std::move(response);
    if (--in_flight_ == 0) PostFinish();
  }

  // The session must not be destroyed inside its own callback.
  void PostFinish() {
    writer_.around_.dispatcher.executor().Post([writer = &writer_, alive = std::weak_ptr(writer_.alive_), number = number_] {
      if (!alive.expired()) writer->OnAppended(number);
    });
  }

  CommitWriter& writer_;
  const uint64_t number_;
  const Done done_;
  std::vector<v1::ProduceResponse> responses_;
  size_t in_flight_ = 0;
  ProduceSessionImpl session_;
};

// Runs on a worker.
struct CommitWriter::SplitJob {
  CommitWriter* writer;  // used only on the executor
  std::weak_ptr<bool> alive;
  raft::Executor* executor;
  uint64_t number;
  std::shared_ptr<const internal::v1::RawCommitRequest> request;
  metadata::Shared<metadata::Image> image;
  uint64_t seed;

  void operator()() const {
    ProduceSplitter splitter(seed);
    executor->Post([to = writer, still = alive, of = number, writes = SplitCommit(*request, *image, splitter)]() mutable {
      if (!still.expired()) to->OnSplit(of, std::move(writes));
    });
  }
};

CommitWriter::CommitWriter(const AppendLane::Surroundings& around, ProduceTotals& totals, CallBoard& board, raft::Executor& workers,
                           Random random)
    : around_(around),
      totals_(totals),
      board_(board),
      workers_(workers),
      random_(random),
      splitter_(std::make_unique<ProduceSplitter>(random_.Next())) {}

CommitWriter::~CommitWriter() = default;

// --- Prepare

void CommitWriter::Prepare(std::shared_ptr<const internal::v1::RawCommitRequest> request,
                           std::function<void(Result<PreparedWrites>)> done) {
  const uint64_t number = next_number_++;
  preparations_.emplace(number, Preparation{.request = std::move(request), .done = std::move(done)});
  Split(number);
}

void CommitWriter::Split(uint64_t number) {
  const std::shared_ptr<const internal::v1::RawCommitRequest> request = preparations_.at(number).request;
  if (UncompressedBytesOf(*request) <= kSplitInlineBytesMax) {
    return OnSplit(number, SplitCommit(*request, *around_.metadata.image(), *splitter_));
  }
  workers_.Post(SplitJob{.writer = this,
                         .alive = alive_,
                         .executor = &around_.dispatcher.executor(),
                         .number = number,
                         .request = request,
                         .image = around_.metadata.image(),
                         .seed = random_.Next()});
}

void CommitWriter::OnSplit(uint64_t number, Result<PreparedWrites> writes) {
  const std::optional<Status> synced = preparations_.at(number).synced;
  const bool unsure = !writes.ok() && MayBeDueToStaleMetadata(writes.status());
  if (unsure && !synced) {
    return board_.SyncMetadata([this, alive = std::weak_ptr(alive_), number](const Status& status) {
      if (!alive.expired()) OnSynced(number, status);
    });
  }
  const auto finished = preparations_.extract(number);
  if (unsure && !synced->ok()) {
    return finished.mapped().done(Status(Reason::kNoLeader, "this node cannot confirm that its metadata is current (" +
                                                                std::string(synced->message()) + "); nothing was written, retry shortly"));
  }
  finished.mapped().done(std::move(writes));
}

void CommitWriter::OnSynced(uint64_t number, const Status& synced) {
  preparations_.at(number).synced = synced;
  Split(number);
}

// --- Append

void CommitWriter::Append(PreparedWrites writes, TransactionId id, const Caller& caller,
                          std::function<void(Result<std::vector<v1::ProduceResponse>>)> done) {
  for (ProduceCommand& command : writes.commands) {
    command.transaction = id;
    command.from_coordinator = true;
    command.alone = writes.commands.size() == 1;
  }
  const uint64_t number = next_number_++;
  Appends& appends = *appends_.emplace(number, std::make_unique<Appends>(*this, number, std::move(done))).first->second;
  // Without `require_leader`: that is about the coordinator, and the partitions may be led anywhere.
  appends.Submit(std::move(writes.commands), {.principal = caller.principal, .address = caller.address, .deadline = caller.deadline});
}

void CommitWriter::OnAppended(uint64_t number) { appends_.extract(number).mapped()->Finish(); }

}  // namespace flotilla::broker
