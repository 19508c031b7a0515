// Arbitrary bytes as a produced Kafka batch and as a fetched RecordSet. A batch that is accepted can be fetched.
#include <variant>

#include "client/gateway/kafka/wire/fetch_records.h"
#include "client/gateway/kafka/wire/produce_records.h"
#include "client/gateway/kafka/wire/record_formats.h"
#include "tests/fuzz/fuzz.h"

using namespace flotilla;
using namespace flotilla::gateway::wire;

namespace {

void ProduceAndFetch(std::string_view batch) {
  DecompressionBudget budget = {.bytes_left = size_t{1} << 20};
  const ProduceResult result = TranscodeProduced(batch, {.api_version = 7}, budget);
  const auto* produced = std::get_if<ProducedBatch>(&result);
  if (produced == nullptr) return;
  const client::BatchView stored = {.codec = produced->codec,
                                    .uncompressed_bytes = static_cast<size_t>(produced->uncompressed_bytes),
                                    .records = produced->content.view()};
  CHECK_EQ(TranscodeFetched({&stored, 1}, {.end_offset = produced->record_count})->next_offset, produced->record_count);
}

}  // namespace

FLOTILLA_FUZZ(input) {
  ProduceAndFetch(input);
  if (input.size() >= BatchHeader::kBytes) {
    // Mutations break the length and the CRC, and would never reach the records.
    std::string repaired(input);
    Reader reader(input);
    WriteBatchHeader(ReadBatchHeader(reader), repaired.data(), repaired.size());
    ProduceAndFetch(repaired);
  }
  const client::BatchView stored = {.records = input};
  const auto fetched = TranscodeFetched({&stored, 1}, {.end_offset = 100, .bytes_max = 4096, .at_least_one = false, .compress_lz4 = true});
  if (fetched.ok()) CHECK_LE(fetched->records.size(), 4096U);
}
