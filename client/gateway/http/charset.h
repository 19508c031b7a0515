// The charset that a request's Content-Type declares, for the routes that parse their body as text. Pure.
#pragma once

#include <cstddef>
#include <cstdint>

#include "client/gateway/http/message.h"

namespace flotilla::gateway::web {

enum class Charset : uint8_t { kUtf8, kWindows1252, kUtf16Little, kUtf16Big };

// The most bytes of UTF-8 that one byte of another charset becomes.
inline constexpr size_t kCharsetGrowthMax = 3;

// False: the body will be read as UTF-8. It need not have arrived.
bool MayNeedConversion(const Request& head);
// A byte-order mark overrides the declaration. UNSUPPORTED_MEDIA_TYPE: the charset is unknown, and the body is not plain ASCII.
client::Result<Charset> CharsetOf(const Request& request);
// Keeps a byte-order mark. REQUEST_TOO_LARGE: the converted text exceeds `bytes_max`. INVALID_ARGUMENT: malformed UTF-16.
client::Result<Bytes> ConvertToUtf8(const Bytes& body, Charset charset, size_t bytes_max);

}  // namespace flotilla::gateway::web
