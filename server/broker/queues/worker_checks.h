// Validates the requests of workers. INVALID_ARGUMENT, LIMIT_EXCEEDED. Pure.
#pragma once

#include "flotilla/v1/queue.pb.h"
#include "storage/base/status.h"

namespace flotilla::broker {

Status CheckTakeRequest(const v1::TakeRequest& request);
Status CheckSettleRequest(const v1::SettleRequest& request);
Status CheckCreateQueueRequest(const v1::CreateQueueRequest& request);

}  // namespace flotilla::broker
