#include "server/broker/messages/paging.h"

#include "server/broker/limits.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kPrefix = "after:";

}  // namespace

Result<Page> PageOf(int32_t page_size, std::string_view token) {
  if (page_size < 0 || page_size > limits::kPageSizeMax) {
    return InvalidField("page_size", std::to_string(page_size) + "; use 1 to " + std::to_string(limits::kPageSizeMax) + ", or 0 for " +
                                         std::to_string(limits::kPageSizeDefault));
  }
  Page page{.after = {}, .size = static_cast<size_t>(page_size == 0 ? limits::kPageSizeDefault : page_size)};
  if (token.empty()) return page;
  if (token.size() <= kPrefix.size() || token.substr(0, kPrefix.size()) != kPrefix) return InvalidPageToken(token);
  page.after = token.substr(kPrefix.size());
  return page;
}

Status InvalidPageToken(std::string_view token) {
  return InvalidField("page_token", Quoted(token) + " is not valid; pass next_page_token unchanged");
}

std::string TokenAfter(std::string_view last) { return std::string(kPrefix) + std::string(last); }

}  // namespace flotilla::broker
