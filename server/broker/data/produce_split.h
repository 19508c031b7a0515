// From what a client sent to what partitions append: finds the topic, checks every batch, and splits items without a partition by
// the keys of their records, as flotilla/v1/produce.proto says.
//
//   Result<ProduceCommand> command = splitter.Split(std::move(request), *image);
//
// All the work per record is done here, on the thread that received the request. An item that goes to one partition keeps its
// buffer; only what is split, or compressed for its topic, is copied.
#pragma once

#include <cstdint>

#include "server/broker/client_api.h"
#include "server/broker/data/raw_produce.h"
#include "server/metadata/image.h"
#include "server/partition/codec.h"
#include "storage/base/random.h"
#include "storage/base/status.h"

namespace flotilla::broker {

// Whether the request names what is not in the image: a topic, partitions of it, a mode epoch, or a setting that it needs. They
// may have been created through another node a moment ago; an image that is newer may have them.
bool NamesWhatIsNotThere(const RawProduce& request, const metadata::Image& image);

// Keeps the working memory of the codecs: one per thread.
class ProduceSplitter {
 public:
  // `seed` chooses where records go that nothing else decides.
  explicit ProduceSplitter(uint64_t seed) : random_(seed) {}

  // INVALID_ARGUMENT, LIMIT_EXCEEDED, TOPIC_NOT_FOUND, TRANSACTIONS_DISABLED, UNSUPPORTED: the request as a whole. What is wrong with an
  // item is its refusal.
  Result<ProduceCommand> Split(RawProduce request, const metadata::Image& image);

 private:
  struct Target;

  ProduceItem SplitItem(RawItem item, const Target& target);
  Result<std::vector<ProducePart>> Parts(RawItem item, const Target& target);
  Result<std::vector<ProducePart>> CopyParts(RawItem item, const RawCopyAppend& raw, const Target& target);
  Result<std::vector<ProducePart>> ByKey(const RawItem& item, partition::PreparedBatch batch, const Target& target);

  Random random_;
};

}  // namespace flotilla::broker
