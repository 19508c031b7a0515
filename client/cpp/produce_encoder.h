// Serializes a flotilla.v1.ProduceRequest as pieces. Large batches are shared and not copied. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "flotilla/v1/produce.pb.h"
#include "storage/base/bytes.h"

namespace flotilla::client {

class ProduceEncoder {
 public:
  // `item` has no batch, and `batch` no records. `content` is a serialized RecordSet, compressed by the batch's codec if it has one.
  void Add(const v1::ProduceItem& item, const v1::RecordBatch& batch, const Bytes& content);
  void AddWithoutBatch(const v1::ProduceItem& item);
  // `request` has no items. Afterwards the encoder is empty again.
  std::vector<Bytes> FinishUnary(const v1::ProduceRequest& request) { return FinishAfter(request.SerializeAsString()); }
  // The same, inside a ProduceStreamRequest.
  std::vector<Bytes> Finish(int64_t correlation_id, const v1::ProduceRequest& request);

  int item_count() const { return item_count_; }
  size_t items_bytes() const { return items_bytes_; }

 private:
  // `head` is the item up to its content.
  void AddItem(const std::string& head, const Bytes& content);
  std::vector<Bytes> FinishAfter(std::string head);

  // The items are `pieces_`, and then `pending_`.
  std::vector<Bytes> pieces_;
  std::string pending_;
  size_t items_bytes_ = 0;
  int item_count_ = 0;
};

}  // namespace flotilla::client
