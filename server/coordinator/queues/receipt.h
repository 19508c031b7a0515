// A receipt names one delivery of one job.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::queues {

// A queue numbers its jobs from 1, in the order in which it reads them.
using JobId = StrongPosition<struct JobIdTag>;

struct Receipt {
  uint64_t incarnation = 0;  // of the queue
  JobId job;
  uint32_t delivery = 0;

  auto operator<=>(const Receipt&) const = default;
};

std::string Encode(const Receipt& receipt);
// INVALID_ARGUMENT: no queue has issued these bytes.
Result<Receipt> DecodeReceipt(std::string_view bytes);

}  // namespace flotilla::queues
