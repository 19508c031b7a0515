// Retries an idempotent call with one result, which has an error of its own. Client::Call retries only the errors of the call.
#pragma once

#include <cstdint>
#include <string>

#include "client/cpp/client.h"

namespace flotilla::client {

// Unused; released programs may name it.
inline constexpr Duration kResultRetryPause = std::chrono::milliseconds(100);

enum class CallEffect : uint8_t { kReads, kWrites };

template <typename Response>
Error CallForResult(Client& client, const std::string& method, CallEffect effect, const google::protobuf::MessageLite& request,
                    Response* response, const CallOptions& options = {}) {
  Error refusal;
  Error unclear;
  const auto attempt = [&] {
    Error error = client.Call(method, request, response, options);
    if (error.ok() && response->results_size() != 1) {
      return Error(ErrorCode::kInternal, reasons::kCorruptMessage, Retry::kIfIdempotent, "the response to " + method + " has no result");
    }
    if (error.ok() && response->results(0).has_error()) refusal = error = Error::From(response->results(0).error());
    if (error.retry() == Retry::kIfIdempotent) unclear = error;
    return error;
  };
  Error last = client.WithRetries(attempt, options);
  // The timeout of the last retry would hide why a read was refused.
  if (effect == CallEffect::kReads && !refusal.ok() && last.reason() == reasons::kDeadlineExceeded) return refusal;
  // A later attempt that surely failed does not undo an earlier one that may have been applied.
  return last.ok() || last.retry() != Retry::kSafe || unclear.ok() ? last : unclear;
}

}  // namespace flotilla::client
