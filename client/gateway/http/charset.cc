#include "client/gateway/http/charset.h"

#include <algorithm>
#include <string>
#include <utility>

#include "client/gateway/http/errors.h"
#include "client/text/encoding.h"
#include "client/text/text.h"

namespace flotilla::gateway::web {
namespace {

// In lower case, and without quotes, hyphens and underscores: "utf8" for `text/plain; charset="UTF-8"`. Empty: there is none.
std::string DeclaredCharset(const Request& request) {
  constexpr std::string_view kParameter = ";charset=";
  std::string type = cli::LowerCase(std::string(FindField(request.headers, "content-type").value_or("")));
  std::erase_if(type, [](char c) { return c == ' ' || c == '\t' || c == '"' || c == '-' || c == '_'; });
  const size_t parameter = type.find(kParameter);
  if (parameter == std::string::npos) return "";
  const size_t start = parameter + kParameter.size();
  return type.substr(start, type.find(';', start) - start);
}

// Such text means the same in nearly every charset.
bool IsPlainAscii(std::string_view bytes) {
  return std::ranges::all_of(bytes, [](char c) { return (c >= ' ' && c <= '~') || c == '\t' || c == '\r' || c == '\n'; });
}

}  // namespace

bool MayNeedConversion(const Request& head) {
  const std::string name = DeclaredCharset(head);
  return !name.empty() && name != "utf8" && name != "usascii";
}

client::Result<Charset> CharsetOf(const Request& request) {
  const std::string_view body = request.body.view();
  if (!MayNeedConversion(request) || body.starts_with("\xef\xbb\xbf")) return Charset::kUtf8;
  const std::string name = DeclaredCharset(request);
  if (body.starts_with("\xff\xfe")) return Charset::kUtf16Little;
  if (body.starts_with("\xfe\xff")) return Charset::kUtf16Big;
  if (name == "utf16le") return Charset::kUtf16Little;
  if (name == "utf16be") return Charset::kUtf16Big;
  // JSON begins with an ASCII character, which shows the byte order.
  if (name == "utf16") return body.size() >= 2 && body[1] == '\0' ? Charset::kUtf16Little : Charset::kUtf16Big;
  if (name == "iso88591" || name == "latin1" || name == "windows1252" || name == "cp1252") return Charset::kWindows1252;
  if (IsPlainAscii(body)) return Charset::kUtf8;
  return client::Error(client::ErrorCode::kInvalidArgument, "UNSUPPORTED_MEDIA_TYPE", client::Retry::kNever,
                       "the charset of \"" + cli::Excerpt(FindField(request.headers, "content-type").value_or("")) +
                           "\" is not supported; use utf-8, utf-16, iso-8859-1 or windows-1252");
}

client::Result<Bytes> ConvertToUtf8(const Bytes& body, Charset charset, size_t bytes_max) {
  constexpr size_t kStepBytes = size_t{64} << 10;
  if (charset == Charset::kUtf8) return body;
  std::string text;
  text.reserve(std::min(body.size() * kCharsetGrowthMax, bytes_max + kStepBytes * kCharsetGrowthMax));
  std::string_view rest = body.view();
  for (size_t used = 1; used > 0; rest.remove_prefix(used)) {
    const std::string_view step = rest.substr(0, kStepBytes);
    used = step.size();
    if (charset == Charset::kWindows1252) cli::AppendFromWindows1252(step, text);
    else used = cli::AppendFromUtf16(step, charset == Charset::kUtf16Big, text);
    if (text.size() > bytes_max) return TooLarge("the request's body is too large in UTF-8", "http.max_body_size", bytes_max);
  }
  if (!rest.empty() || !IsUtf8(text)) return BadRequest("the body is not valid UTF-16, which its Content-Type declares");
  return Bytes(std::move(text));
}

}  // namespace flotilla::gateway::web
