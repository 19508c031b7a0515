#include "server/broker/groups/polled_records.h"

#include <google/protobuf/io/coded_stream.h>

#include "flotilla/v1/group.pb.h"
#include "storage/base/varint.h"

namespace flotilla::broker {
namespace {

using google::protobuf::io::CodedInputStream;
using google::protobuf::io::CodedOutputStream;

constexpr char kRecordsTag = 2 << 3 | 2;  // of PollResponse.records

}  // namespace

bool PolledRecords::Take(const RecordSource& source, const partition::FetchedBatch& batch, Offset* next, size_t most, TooLarge* too_large) {
  const std::string_view set = batch.records.view();
  CodedInputStream in(reinterpret_cast<const uint8_t*>(set.data()), static_cast<int>(set.size()));
  v1::PolledRecord trailer;
  trailer.set_topic(std::string(source.topic));
  trailer.set_partition(static_cast<int32_t>(source.partition));
  trailer.set_append_timestamp_ms(batch.header.append_timestamp_ms);
  for (Offset at = batch.base_offset; at < batch.base_offset + batch.record_count; ++at) {
    uint32_t length = 0;
    if (in.ReadTag() == 0 || !in.ReadVarint32(&length)) return false;  // it was checked when it was appended
    const std::string_view record = set.substr(static_cast<size_t>(in.CurrentPosition()), length);
    in.Skip(static_cast<int>(length));
    if (at < *next) continue;
    if (records_left_ == 0 || most == 0) return false;
    trailer.set_offset(static_cast<int64_t>(at.value()));
    trailer.set_lost_deliveries(count_ == 0 ? static_cast<int32_t>(source.lost_deliveries) : 0);
    const std::string behind = trailer.SerializeAsString();
    const size_t bytes = record.size() + behind.size();
    constexpr size_t kFrame = 8;  // tag and length
    if (count_ != 0 && bytes_.size() + bytes > soft_bytes_max_) return false;
    if (bytes + kFrame > bytes_left_) {
      if (count_ == 0) *too_large = {.offset = at, .bytes = bytes};
      return false;
    }
    bytes_.push_back(kRecordsTag);
    AppendVarint(bytes, &bytes_);
    bytes_.append(record).append(behind);
    bytes_left_ -= bytes + kFrame;
    --records_left_;
    --most;
    ++count_;
    *next = at + 1;
  }
  return true;
}

}  // namespace flotilla::broker
