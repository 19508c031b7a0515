// Retries an idempotent call with one result, which has an error of its own. Client::Call retries only the errors of the call.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <thread>

#include "client/cpp/client.h"

namespace flotilla::client {

inline constexpr Duration kResultRetryPause = std::chrono::milliseconds(100);

enum class CallEffect : uint8_t { kReads, kWrites };

template <typename Response>
Error CallForResult(Client& client, const std::string& method, CallEffect effect, const google::protobuf::MessageLite& request,
                    Response* response, CallOptions options = {}) {
  const MonotonicTime deadline = client.clock().Now() + client.options().call_timeout;
  Error unclear;
  Error previous;
  while (true) {
    options.timeout = deadline - client.clock().Now();
    Error error = client.Call(method, request, response, options);
    if (error.ok() && response->results_size() != 1) {
      return Error(ErrorCode::kInternal, reasons::kCorruptMessage, Retry::kIfIdempotent, "the response to " + method + " has no result");
    }
    const bool of_result = error.ok() && response->results(0).has_error();
    if (of_result) error = Error::From(response->results(0).error());
    // The timeout of the last retry would hide why a read was refused.
    if (effect == CallEffect::kReads && !previous.ok() && error.reason() == reasons::kDeadlineExceeded) return previous;
    if (error.ok() || error.retry() == Retry::kNever) return error;
    if (error.retry() == Retry::kIfIdempotent) unclear = error;
    const Duration pause = std::max(kResultRetryPause, error.retry_after());
    // A later attempt that surely failed does not undo an earlier one that may have been applied.
    if (!of_result || client.clock().Now() + pause >= deadline) return unclear.ok() ? error : unclear;
    if (options.should_cancel && options.should_cancel()) return unclear.ok() ? error : unclear;
    if (options.on_retry) options.on_retry(error);
    previous = error;
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace flotilla::client
