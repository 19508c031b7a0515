#include "server/coordinator/queues/receipt.h"

#include "server/errors/refusal.h"
#include "storage/base/coding.h"

namespace flotilla::queues {
namespace {

constexpr uint8_t kReceiptVersion = 1;

}  // namespace

std::string Encode(const Receipt& receipt) {
  std::string bytes;
  AppendLittle<uint8_t>(kReceiptVersion, &bytes);
  AppendLittle<uint64_t>(receipt.incarnation, &bytes);
  AppendLittle<uint64_t>(receipt.job.value(), &bytes);
  AppendLittle<uint32_t>(receipt.delivery, &bytes);
  return bytes;
}

Result<Receipt> DecodeReceipt(std::string_view bytes) {
  ByteReader in(bytes);
  const auto version = in.Little<uint8_t>();
  const Receipt receipt{.incarnation = in.Little<uint64_t>(), .job = JobId{in.Little<uint64_t>()}, .delivery = in.Little<uint32_t>()};
  if (version == kReceiptVersion && in.ok() && in.AtEnd() && receipt.delivery != 0) return receipt;
  return WrongField("receipt", "a receipt is not valid; send Job.receipt unchanged");
}

}  // namespace flotilla::queues
