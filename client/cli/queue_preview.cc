#include "client/cli/queue_preview.h"

#include <algorithm>
#include <limits>
#include <map>

#include "client/cli/pages.h"
#include "client/cli/queue_options.h"
#include "proto/api_limits.h"

namespace flotilla::cli {
namespace {

struct DeletedOffsets {
  int64_t first = 0;
  int64_t end = 0;
};

const std::string& LogTopicOf(const v1::QueueSourceState& source) {
  return source.dead_letter_topic().empty() ? source.topic() : source.dead_letter_topic();
}

// A summary does not name the dead-letter topics that have redriven jobs.
bool MayReadTopic(const v1::QueueSummary& queue, const std::string& topic) {
  return queue.topics_size() == kQueueSummaryTopicsMax || queue.counts().dead_total() != 0 ||
         std::ranges::count(queue.topics(), topic) != 0;
}

class LostJobsPreview {
 public:
  LostJobsPreview(Session& session, const std::vector<RecordDeletion>& deletions) : session_(session), deletions_(deletions) {}

  std::vector<std::string> Run() {
    if (const client::Error error = CheckQueues(); !error.ok()) {
      sentences_.push_back("Queues may lose unfinished jobs, which could not be checked: " + error.ToString());
    }
    return sentences_;
  }

 private:
  using ByPartition = std::map<int32_t, DeletedOffsets>;

  client::Error CheckQueues() {
    v1::ListQueuesResponse queues;
    if (client::Error error = CallAllPages(session_, v1::ListQueuesRequest(), &queues, brief_); !error.ok()) {
      return error.code() == client::ErrorCode::kUnimplemented || error.reason() == "UNSUPPORTED" ? client::Error() : error;
    }
    for (const v1::QueueSummary& queue : queues.queues()) {
      if (std::ranges::none_of(deletions_, [&queue](const RecordDeletion& each) { return MayReadTopic(queue, each.topic); })) continue;
      v1::ExportQueueRequest request;
      request.set_queue(queue.queue());
      v1::ExportQueueResponse exported;
      if (client::Error error = session_.Call(request, &exported, brief_); !error.ok()) return error;
      for (const RecordDeletion& deletion : deletions_) {
        if (client::Error error = CheckQueue(exported.state(), deletion); !error.ok()) return error;
      }
    }
    return {};
  }

  client::Error CheckQueue(const v1::QueueState& queue, const RecordDeletion& deletion) {
    std::map<int, int64_t> first_retained;  // by source
    int64_t lost = 0;
    for (int index = 0; index < queue.sources_size(); ++index) {
      const v1::QueueSourceState& source = queue.sources(index);
      DeletedOffsets deleted{.end = std::numeric_limits<int64_t>::max()};
      if (LogTopicOf(source) == deletion.topic) {
        if (client::Error error = LookUpOffsets(deletion); !error.ok()) return error;
        deleted = offsets_[deletion.topic][source.partition()];
      } else if (source.topic() != deletion.topic || deletion.first_retained) {
        continue;  // only a deleted topic takes its redriven jobs along
      }
      first_retained[index] = deleted.end;
      const int64_t unread_end = source.dead_letter_topic().empty() ? deleted.end : std::min(deleted.end, source.redriven_end_offset());
      lost += std::max<int64_t>(unread_end - std::max(deleted.first, source.next_offset()), 0);
    }
    lost += std::ranges::count_if(queue.jobs(), [&](const v1::QueueJobState& job) {
      const bool outlasts_record = deletion.retention_ms && job.not_before_ms() - job.append_timestamp_s() * 1000 >= deletion.retention_ms;
      return first_retained.contains(job.source()) && (job.offset() < first_retained.at(job.source()) || outlasts_record);
    });
    if (lost == 0) return {};
    sentences_.push_back("Queue " + queue.queue() + " loses up to " + std::to_string(lost) +
                         (lost == 1 ? " unfinished job" : " unfinished jobs") + " in topic " + deletion.topic + ".");
    return {};
  }

  client::Error LookUpOffsets(const RecordDeletion& deletion) {
    if (offsets_.contains(deletion.topic)) return {};
    v1::ListPartitionsRequest request;
    request.mutable_topic()->set_name(deletion.topic);
    v1::ListPartitionsResponse listed;
    if (client::Error error = CallAllPages(session_, request, &listed); !error.ok()) return error;
    for (const v1::PartitionDetails& details : listed.partitions()) {
      const int32_t partition = details.partition().partition();
      if (!details.leader_answered()) {
        sentences_.push_back("Queues may lose unfinished jobs in " + deletion.topic + "/" + std::to_string(partition) +
                             ", whose leader did not answer.");
      }
      const int64_t end = deletion.first_retained ? deletion.first_retained(details) : details.high_watermark();
      offsets_[deletion.topic][partition] = {.first = details.log_start_offset(), .end = std::min(end, details.high_watermark())};
    }
    return {};
  }

  Session& session_;
  const std::vector<RecordDeletion>& deletions_;
  // An unavailable coordinator must not hold up a deletion that frees a disk for long.
  const client::CallOptions brief_{.timeout = session_.timeout() / 6};
  std::map<std::string, ByPartition> offsets_;  // by topic
  std::vector<std::string> sentences_;
};

}  // namespace

std::vector<std::string> PreviewLostJobs(Session& session, const std::vector<RecordDeletion>& deletions) {
  return deletions.empty() ? std::vector<std::string>() : LostJobsPreview(session, deletions).Run();
}

}  // namespace flotilla::cli
