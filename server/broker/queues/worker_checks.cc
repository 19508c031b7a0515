#include "server/broker/queues/worker_checks.h"

#include <string>

#include "server/broker/coordinators/request_rules.h"
#include "server/broker/data/fetch_session.h"
#include "server/coordinator/queues/limits.h"
#include "server/coordinator/queues/settings.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

constexpr size_t kQueueRequestIdBytesMax = 64;

Status CheckOutcomeList(const google::protobuf::RepeatedPtrField<v1::Outcome>& outcomes) {
  FLOTILLA_RETURN_IF_ERROR(CheckAtMost("outcomes", static_cast<size_t>(outcomes.size()), queues::limits::kCallJobsMax));
  for (const v1::Outcome& outcome : outcomes) FLOTILLA_RETURN_IF_ERROR(queues::CheckOutcome(outcome));
  return {};
}

// Checks the fields that Take and CreateQueue share.
template <typename Request>
Status CheckQueueDefinition(const Request& request) {
  FLOTILLA_RETURN_IF_ERROR(queues::CheckQueueName(request.queue()));
  FLOTILLA_RETURN_IF_ERROR(CheckTopicList(request.topics()));
  FLOTILLA_RETURN_IF_ERROR(CheckGroupStart(request.start(), "start"));
  FLOTILLA_RETURN_IF_ERROR(StartOf(request.start()).status());
  return queues::CheckSettings(request.settings());
}

}  // namespace

Status CheckTakeRequest(const v1::TakeRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckQueueDefinition(request));
  FLOTILLA_RETURN_IF_ERROR(CheckNotNegative("max_jobs", request.max_jobs()));
  FLOTILLA_RETURN_IF_ERROR(CheckAtMost("max_jobs", static_cast<size_t>(request.max_jobs()), queues::limits::kCallJobsMax));
  FLOTILLA_RETURN_IF_ERROR(queues::CheckLease(request.lease_ms()));
  FLOTILLA_RETURN_IF_ERROR(CheckNotNegative("max_wait_ms", request.max_wait_ms()));
  FLOTILLA_RETURN_IF_ERROR(CheckNotNegative("receive_bytes_max", request.receive_bytes_max()));
  return CheckOutcomeList(request.outcomes());
}

Status CheckSettleRequest(const v1::SettleRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(queues::CheckQueueName(request.queue()));
  if (request.outcomes().empty()) return InvalidField("outcomes", "is empty; give at least one");
  return CheckOutcomeList(request.outcomes());
}

Status CheckCreateQueueRequest(const v1::CreateQueueRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckQueueDefinition(request));
  return CheckAtMost("request_id", request.request_id().size(), kQueueRequestIdBytesMax);
}

}  // namespace flotilla::broker
