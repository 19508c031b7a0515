#include "server/broker/queues/dead_letter_batches.h"

#include <algorithm>
#include <utility>

#include "storage/base/limits.h"

namespace flotilla::broker {
namespace {

// A batch takes no further letter beyond this size, so that any consumer can receive it.
constexpr size_t kDeadLetterBatchBytes = flotilla::limits::kMiB;

// Returns a RecordSet of one record. Such sets can be concatenated.
Result<std::string> FramedLetterOf(const DeadJob& job, const DeadLetterTarget& target) {
  queues::DeadLetter letter = job.letter;
  letter.dead_letter_topic = target.name;
  if (!letter.record.ParseFromString(job.serialized_record)) {
    return Status(Reason::kDataLoss, "the record at offset " + std::to_string(letter.offset.value()) + " does not decode");
  }
  FLOTILLA_ASSIGN_OR_RETURN(v1::Record record, queues::EncodeDeadLetter(letter, target.record_bytes_max));
  v1::RecordSet set;
  *set.add_records() = std::move(record);
  return set.SerializeAsString();
}

}  // namespace

DeadLetterBatches EncodeDeadLetterBatches(const std::vector<DeadJob>& jobs, const DeadLetterTarget& target) {
  DeadLetterBatches batches;
  std::string* records = nullptr;  // of the last batch
  for (const DeadJob& job : jobs) {
    const Result<std::string> framed = FramedLetterOf(job, target);
    if (!framed.ok()) {
      if (batches.refused.empty()) batches.refusal = framed.status();
      batches.refused.push_back(job.id);
      continue;
    }
    if (records == nullptr) batches.request.add_writes()->mutable_topic()->set_topic_id(target.topic.ToString());
    if (records == nullptr || records->size() + framed->size() > std::min(target.batch_bytes_max, kDeadLetterBatchBytes)) {
      internal::v1::RawProduceItem& item = *batches.request.mutable_writes(0)->add_items();
      item.set_partition(0);
      records = item.mutable_batch()->mutable_records();
    }
    records->append(*framed);
    batches.encoded.push_back(job.id);
  }
  return batches;
}

}  // namespace flotilla::broker
