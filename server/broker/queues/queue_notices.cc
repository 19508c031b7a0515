#include "server/broker/queues/queue_notices.h"

#include <string>
#include <utility>

#include "server/broker/queues/dead_letter_writer.h"
#include "server/coordinator/queues/queue.h"

namespace flotilla::broker {
namespace {

void AddQueueCondition(v1::QueueNoticeKind kind, std::string message, google::protobuf::RepeatedPtrField<v1::QueueNotice>* notices) {
  v1::QueueNotice& notice = *notices->Add();
  notice.set_kind(kind);
  notice.set_message(std::move(message));
}

std::string FullQueueMessage(const queues::Queue& queue) {
  const std::string cause = queue.jobs().all().size() >= queues::limits::kJobsMax
                                ? " tracks " + std::to_string(queues::limits::kJobsMax)
                                : " and the other queues of its coordinator track " + std::to_string(queues::limits::kCoordinatorJobsMax);
  return "queue " + Quoted(queue.name()) + cause +
         " unfinished jobs, which is the limit; it reads no further records until some are finished";
}

}  // namespace

void AddQueueConditions(const queues::Queue& queue, const DeadLetterWriter& dead_letters,
                        google::protobuf::RepeatedPtrField<v1::QueueNotice>* notices) {
  if (queue.full()) AddQueueCondition(v1::QUEUE_NOTICE_KIND_FULL, FullQueueMessage(queue), notices);
  const std::string reason = dead_letters.BlockedReason(queue);
  if (reason.empty()) return;
  const bool stopped = queue.dead_jobs().size() >= queues::limits::kUnwrittenDeadLettersMax;
  AddQueueCondition(v1::QUEUE_NOTICE_KIND_DEAD_LETTERS_BLOCKED,
                    "queue " + Quoted(queue.name()) + " cannot write its dead letters" +
                        (stopped ? ", and delivers no jobs until it can: " : ": ") + reason,
                    notices);
}

std::string MissingTopicText(const std::string& name_or_prefix) {
  return "no topic matches " + Quoted(name_or_prefix) + " yet; the queue reads it once it is created";
}

void AddOpenTransactionNotice(const std::string& topic, uint64_t offsets, google::protobuf::RepeatedPtrField<v1::QueueNotice>* notices) {
  if (offsets == 0) return;
  AddQueueCondition(v1::QUEUE_NOTICE_KIND_OPEN_TRANSACTION,
                    "an open transaction holds back " + std::to_string(offsets) + " unread offsets of topic " + Quoted(topic) +
                        "; `flotilla transaction list --topic " + topic + "` shows it",
                    notices);
}

}  // namespace flotilla::broker
