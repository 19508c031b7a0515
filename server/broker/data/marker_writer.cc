#include "server/broker/data/marker_writer.h"

#include <chrono>
#include <utility>

#include "server/broker/limits.h"
#include "server/broker/routing/retry.h"

namespace flotilla::broker {
namespace {

// The dispatcher waits up to 1.5 s beyond a deadline for another node's response.
constexpr Duration kMarkerTimeout = limits::kPeerCallTimeout - std::chrono::seconds(2);

}  // namespace

MarkerWriter::MarkerWriter(const PartitionReads::Surroundings& around) : around_(around) {}

MarkerWriter::~MarkerWriter() {
  for (const auto& [number, batch] : batches_) {
    if (batch.attempt != 0) around_.dispatcher.Cancel(batch.attempt);
    if (batch.wait != 0) around_.waits.Cancel(batch.wait);
  }
}

void MarkerWriter::Write(const metadata::PartitionKey& partition, const TransactionMarker& marker,
                         std::function<void(const Status&)> done) {
  if (unsent_.empty()) {
    around_.executor.Post([this, alive = std::weak_ptr(alive_)] {
      if (!alive.expired()) SendUnsent();
    });
  }
  const auto [unsent, is_new] = unsent_.try_emplace({partition.topic, partition.partition}, next_number_);
  const uint64_t number = unsent->second;
  if (is_new) batches_.emplace(next_number_++, Batch{.partition = partition, .deadline = around_.time.In(kMarkerTimeout)});
  Batch& batch = batches_.at(number);
  batch.markers.push_back(marker);
  batch.callbacks.push_back(std::move(done));
  if (batch.markers.size() < partition::limits::kMarkersPerEntryMax) return;
  unsent_.erase(unsent);
  Send(number);
}

void MarkerWriter::SendUnsent() {
  for (const auto& [partition, number] : std::exchange(unsent_, {})) Send(number);
}

void MarkerWriter::Send(uint64_t number) {
  Batch& batch = batches_.at(number);
  const Result<GroupId> group = GroupForMarkers(*around_.metadata.image(), batch.partition);
  // A group that does not exist has no leader: the dispatcher says so in a later task, and OnAttempt looks again.
  batch.attempt = around_.dispatcher.Start({.partition = batch.partition,
                                            .group = group.ok() ? *group : kNoGroup,
                                            .deadline = batch.deadline,
                                            .operation = ForwardMarkers{batch.markers}},
                                           number, *this);
}

void MarkerWriter::OnAttempt(uint64_t number, AttemptAnswer answer) {
  Batch& batch = batches_.at(number);
  batch.attempt = 0;
  if (answer.status.ok()) return Finish(number, {});
  const Result<GroupId> group = GroupForMarkers(*around_.metadata.image(), batch.partition);
  if (!group.ok()) return Finish(number, group.status());
  if (!MayRetry(answer.status, Idempotence::kIdempotent) || batch.deadline <= around_.time.now()) return Finish(number, answer.status);
  batch.wait = around_.waits.Wait(*group, batch.deadline, number, *this);
}

void MarkerWriter::OnLeaderAwaited(uint64_t number) {
  batches_.at(number).wait = 0;
  Send(number);
}

void MarkerWriter::Finish(uint64_t number, const Status& status) {
  const auto finished = batches_.extract(number);
  for (const auto& done : finished.mapped().callbacks) done(status);
}

}  // namespace flotilla::broker
