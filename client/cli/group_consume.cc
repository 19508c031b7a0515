#include "client/cli/group_consume.h"

#include <algorithm>
#include <thread>

#include "client/cli/exit_codes.h"
#include "client/cli/health_hints.h"
#include "client/cpp/group_consumer.h"
#include "client/text/text.h"
#include "flotilla/v1/group.pb.h"

namespace flotilla::cli {
namespace {

// Below the default of --timeout, so that --until-end outlasts the session of a killed member.
constexpr Duration kGroupSessionTimeout = std::chrono::seconds(15);
constexpr Duration kSilentWaitMax = std::chrono::seconds(1);
constexpr Duration kReaderGrace = std::chrono::seconds(1);
// A pipe does not signal that it has become empty.
constexpr Duration kPipeCheckMin = std::chrono::microseconds(100);
constexpr Duration kPipeCheckMax = std::chrono::milliseconds(20);
constexpr Duration kOffsetsCheckTimeout = std::chrono::seconds(2);

void WarnIfStartIsIgnored(Session& session, const GroupConsumeOptions& options) {
  v1::GetGroupRequest request;
  request.set_group(options.group);
  v1::GetGroupResponse group;
  // An error is ignored here: joining the group reports it.
  if (!session.Call(request, &group, {.timeout = kOffsetsCheckTimeout}).ok()) return;
  const auto is_committed = [&](const v1::GroupPartition& one) { return one.topic().name() == options.topic && one.has_offset(); };
  if (std::none_of(group.partitions().begin(), group.partitions().end(), is_committed)) return;
  session.Say("warning: " + options.start_option + " is ignored where group " + options.group +
              " has committed offsets; flotilla group reset changes them");
}

// A partition with a pending offset is withheld from its next owner until the transaction ends.
std::string WhyNothingIsAssigned(Session& session, const GroupConsumeOptions& options) {
  const std::string others = "other members of group " + options.group;
  v1::GetGroupRequest request;
  request.set_group(options.group);
  v1::GetGroupResponse group;
  if (!session.Call(request, &group, {.timeout = kOffsetsCheckTimeout}).ok()) {
    return others + " may have them all, or a transaction may have pending offsets";
  }
  for (const v1::GroupPartition& partition : group.partitions()) {
    if (partition.topic().name() != options.topic || !partition.has_pending_offset()) continue;
    const std::string id = std::to_string(partition.pending_transaction_id());
    return (group.members_size() > 1 ? others + " have them, or " : std::string()) + options.topic + "/" +
           std::to_string(partition.partition()) + " waits for transaction " + id +
           ", which has a pending offset for it; see `flotilla transaction describe --id " + id + "`";
  }
  return others + " have them all";
}

// While it lives: says what the command waits for, if that goes on for a second after an interrupt.
std::jthread ExplainWaitAfterInterrupt(Session& session, std::string purpose) {
  return std::jthread([&session, what = std::move(purpose)](const std::stop_token& stop) {
    for (Duration waited{}; waited < kSilentWaitMax; waited += session.interrupted() ? kPipeCheckMax : Duration::zero()) {
      if (stop.stop_requested()) return;
      std::this_thread::sleep_for(kPipeCheckMax);
    }
    session.Prompt("waiting for the cluster, to " + what + "; press Ctrl-C again to end at once");
  });
}

// A self-fetching member that stores the offsets of what the reader has taken.
class PrintingMember {
 public:
  PrintingMember(Session& session, const GroupConsumeOptions& options, TrackedOutput& output)
      : session_(session), options_(options), output_(output) {}

  client::Error Join() {
    client::GroupConsumerOptions options{.group = options_.group,
                                         .topics = {options_.topic},
                                         .start = options_.start,
                                         .session = kGroupSessionTimeout,
                                         .records_max = kGroupRecordsPerPoll,
                                         .auto_commit = false,
                                         .give_up_after = session_.timeout(),
                                         .until_end = options_.until_end};
    options.on_assigned = [this](const Partitions&) { progress_at_ = SystemClock().Now(); };
    options.on_revoked = [this](const Partitions& revoked) { OnRevoked(revoked); };
    options.on_lost = [this](const Partitions& lost) { Forget(lost); };
    options.on_notice = [this](const client::GroupNotice& notice) { OnNotice(notice); };
    const std::jthread notice = ExplainWaitAfterInterrupt(session_, "join group " + options_.group);
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(auto consumer, client::GroupConsumer::Open(session_.client(), options));
    consumer_ = std::move(consumer);
    return {};
  }

  // Returns why it ended early.
  client::Error Run() {
    client::Error failed = PrintRecords();
    if (failed.ok() && !Await([this] { return output_.UnreadRecords() == 0; })) failed = ReaderTimedOut();
    if (failed.ok()) failed = consumer_->refusal();
    output_.DropUnwritten();
    GiveReaderGrace(session_, output_, [this] { StoreOffsets(); });
    leaving_ = true;
    const std::jthread notice = ExplainWaitAfterInterrupt(session_, "commit the offsets and leave group " + options_.group);
    const client::Error closed = consumer_->Close(session_.timeout());
    return failed.ok() ? closed : failed;
  }

 private:
  using Partitions = std::vector<client::GroupPlace>;

  client::Error PrintRecords() {
    progress_at_ = SystemClock().Now();
    while (!session_.ShouldEnd() && printed_ != options_.count) {
      const bool written = output_.Write(kGroupPollEvery);
      StoreOffsets();
      if (!written) {
        if (client::Error refusal = consumer_->refusal(); !refusal.ok()) return refusal;
        progress_at_ = SystemClock().Now();  // the reader is slow, not the cluster
        continue;
      }
      if (consumer_->at_end()) break;
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(const client::FetchedMessage next, consumer_->Next(kGroupPollEvery));
      if (!next.topic.empty()) {
        Print(next);
      } else if (options_.until_end && SystemClock().Now() - progress_at_ > session_.timeout()) {
        return EndNotReached(session_, options_, !consumer_->Places().empty());
      }
    }
    return {};
  }

  void Print(const client::FetchedMessage& message) {
    progress_at_ = SystemClock().Now();
    for (client::RecordCursor cursor(message); cursor.Next(); ++printed_) {
      if (printed_ == options_.count) return;
      options_.print(output_.text(), message.topic, message.partition, cursor);
      output_.EndRecord(message.partition, cursor.offset() + 1);
    }
    output_.Skip(message.partition, message.next_offset);
  }

  void StoreOffsets() {
    // A partition that was lost is refused; its next owner gets the records again.
    for (const auto& [partition, offset] : output_.TakeOffsets()) (void)consumer_->StoreOffset(options_.topic, partition, offset);
  }

  // False: the reader has timed out.
  bool Await(const std::function<bool()>& done) {
    return AwaitReader(session_, output_, session_.timeout(), [&] {
      StoreOffsets();
      return done() || !consumer_->refusal().ok();
    });
  }

  // The rebalance waits for the records that are in the pipe: else two readers would handle them.
  void OnRevoked(const Partitions& revoked) {
    if (leaving_) return;
    const auto is_read = [this](const client::GroupPlace& one) { return output_.UnreadRecords(one.partition) == 0; };
    if (!Await([&] { return std::all_of(revoked.begin(), revoked.end(), is_read); })) {
      session_.Say("warning: the reader of the output takes nothing; another member also gets records that are still in the pipe");
    }
    Forget(revoked);
    progress_at_ = SystemClock().Now();
  }

  void Forget(const Partitions& partitions) {
    for (const client::GroupPlace& one : partitions) output_.Forget(one.partition);
  }

  void OnNotice(const client::GroupNotice& notice) {
    session_.Say(notice.message);
    if (notice.kind == client::GroupNotice::Kind::kTrimmed) output_.Skip(notice.partition, notice.next_offset);
  }

  Session& session_;
  const GroupConsumeOptions& options_;
  TrackedOutput& output_;
  std::unique_ptr<client::GroupConsumer> consumer_;
  uint64_t printed_ = 0;
  MonotonicTime progress_at_;
  bool leaving_ = false;
};

client::Error ConsumeAsMember(Session& session, const GroupConsumeOptions& options, TrackedOutput& output) {
  PrintingMember member(session, options, output);
  const client::Error error = member.Join();
  if (error.reason() == "UNSUPPORTED") return ConsumeByPolling(session, options, output);
  return error.ok() ? member.Run() : error;
}

}  // namespace

bool AwaitReader(Session& session, TrackedOutput& output, Duration timeout, const std::function<bool()>& done) {
  MonotonicTime progress_at = SystemClock().Now();
  for (Duration pause = kPipeCheckMin;; pause = std::min(2 * pause, kPipeCheckMax)) {
    const uint64_t read_before = output.bytes_read();
    const bool written = output.Write(kGroupPollEvery);
    if (done() || session.ShouldEnd()) return true;
    const MonotonicTime now = SystemClock().Now();
    if (output.bytes_read() != read_before) progress_at = now;
    if (now - progress_at > timeout) return false;
    if (written) std::this_thread::sleep_for(pause);
  }
}

client::Error ReaderTimedOut() {
  return client::Error(client::ErrorCode::kDeadlineExceeded, client::reasons::kDeadlineExceeded, client::Retry::kSafe,
                       "the reader of the output has taken nothing within --timeout");
}

void GiveReaderGrace(Session& session, TrackedOutput& output, const std::function<void()>& take_offsets) {
  const MonotonicTime give_up = SystemClock().Now() + kReaderGrace;
  for (take_offsets(); output.UnreadRecords() > 0 && SystemClock().Now() < give_up; take_offsets()) {
    if (session.ShouldEnd() && session.output_lost()) return;
    output.Write(Duration::zero());
    std::this_thread::sleep_for(kPipeCheckMax);
  }
}

client::Error EndNotReached(Session& session, const GroupConsumeOptions& options, bool has_partitions) {
  const auto timeout = [](const std::string& why) {
    return client::Error(client::ErrorCode::kDeadlineExceeded, client::reasons::kDeadlineExceeded, client::Retry::kSafe, why);
  };
  if (!has_partitions) return timeout("no partition was assigned within --timeout; " + WhyNothingIsAssigned(session, options));
  return WithOpenTransaction(session,
                             timeout("no record came within --timeout, and the end is not reached; a partition may have no leader, "
                                     "or an open transaction (see `flotilla transaction list`)"),
                             options.topic, {});
}

int ConsumeInGroup(Session& session, const GroupConsumeOptions& options) {
  if (!options.start_option.empty()) WarnIfStartIsIgnored(session, options);
  TrackedOutput output(session.out(), session.out_pipe());
  const client::Error error = ConsumeAsMember(session, options, output);
  output.DropUnwritten();
  output.Flush();  // the reader must not get half a record
  const uint64_t unread = output.UnreadRecords();
  if (error.ok() || output.records_read() + unread > 0) {
    session.Say("consumed " + CountText(static_cast<int64_t>(output.records_read()), "record") + " as a member of " + options.group +
                (unread > 0 ? "; " + std::to_string(unread) + " more were not read from the pipe, and are not committed" : ""));
  }
  if (error.ok()) return session.interrupted() ? kExitInterrupted : kExitOk;
  const int code = session.Fail(WithLeaderlessPartitions(session, error, options.topic));
  return output.records_read() > 0 ? kExitPartial : code;
}

}  // namespace flotilla::cli
