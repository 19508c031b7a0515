#include "server/coordinator/runtime/kind.h"

#include <utility>

namespace flotilla::coordinator {
namespace {

constexpr std::string_view kTagHeader = "kind";

}  // namespace

std::string_view TagOf(const v1::Record& record) {
  for (const v1::Header& header : record.headers()) {
    if (header.key() == kTagHeader) return header.value();
  }
  return record.key().empty() ? kKeylessTag : kKeyedTag;
}

Position RecordWriter::Add(const std::string& key, std::string value) {
  const Position at = std::exchange(end_, {.offset = end_.offset + 1, .bytes = end_.bytes + value.size()});
  v1::Record& record = records_.emplace_back();
  if (!key.empty()) record.set_key(key);
  record.set_value(std::move(value));
  if (TagOf(record) != tag_) {
    v1::Header& header = *record.add_headers();
    header.set_key(std::string(kTagHeader));
    header.set_value(std::string(tag_));
  }
  return at;
}

}  // namespace flotilla::coordinator
