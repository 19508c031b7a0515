#include "client/cpp/transaction.h"

#include <algorithm>
#include <iostream>

#include "client/cpp/record_set_writer.h"
#include "client/cpp/transactional_member.h"
#include "flotilla/v1/transaction.pb.h"
#include "storage/base/utf8.h"

namespace flotilla::client {
namespace {

// A Commit has at most 8 MiB, including the group's token.
constexpr size_t kTransactionBytesMax = (size_t{8} << 20) - (size_t{64} << 10);
constexpr size_t kTransactionItemsMax = 1000;
// Of an item and its request, without the topic's name.
constexpr size_t kItemFramingBytes = 40;

void CopyRecord(const RecordView& record, v1::Record* to) {
  if (record.key) to->set_key(std::string(*record.key));
  if (record.value) to->set_value(std::string(*record.value));
  if (record.timestamp_ms) to->set_timestamp_ms(*record.timestamp_ms);
  for (const HeaderView& header : record.headers) {
    v1::Header* added = to->add_headers();
    added->set_key(std::string(header.key));
    added->set_value_is_null(header.value_is_null);
    if (!header.value_is_null) added->set_value(std::string(header.value));
  }
}

std::vector<ConsumedRecord> ConsumedRecordsOf(const v1::PollResponse& response) {
  std::vector<ConsumedRecord> records;
  records.reserve(response.records().size());
  for (const v1::PolledRecord& polled : response.records()) {
    ConsumedRecord record{.topic = polled.topic(),
                          .partition = polled.partition(),
                          .offset = polled.offset(),
                          .timestamp_ms = polled.has_timestamp_ms() ? polled.timestamp_ms() : polled.append_timestamp_ms(),
                          .lost_deliveries = polled.lost_deliveries()};
    if (polled.has_key()) record.key = polled.key();
    if (polled.has_value()) record.value = polled.value();
    for (const v1::Header& header : polled.headers()) {
      record.headers.push_back({.key = header.key(), .value = header.value(), .value_is_null = header.value_is_null()});
    }
    records.push_back(std::move(record));
  }
  return records;
}

// Runs `body` in a new transaction, and adds what it sends to `request`.
Error CollectWrites(const std::function<Error(Transaction&)>& body, v1::CommitRequest& request) {
  Transaction transaction(request);
  const Error error = body(transaction);
  return error.ok() ? transaction.error() : error;
}

Error CommitAtomicWrite(Client& client, const v1::CommitRequest& request) {
  v1::CommitResponse response;
  Error error = client.Call(request, &response);
  if (error.ok() && !response.committed()) {
    return Error(ErrorCode::kFailedPrecondition, reasons::kFenced, Retry::kNever,
                 "the transaction was not committed: " + response.message());
  }
  if (error.ok() || error.retry() == Retry::kNever) return error;
  // An earlier attempt may have committed, even if the last one surely did not.
  return Error(error.code(), error.reason(), Retry::kIfIdempotent,
               "the transaction may or may not be committed: " + std::string(error.message()));
}

// Whatever the outcome, the next poll starts at the committed offsets, so a rejected commit or a transient error is only logged.
Error CommitBatch(Client& client, const v1::CommitRequest& request) {
  v1::CommitResponse response;
  Error error = client.Call(request, &response);
  if (error.ok() && !response.committed()) {
    std::clog << "flotilla: group " << request.group() << ": a batch was not committed: " << response.message() << "\n";
  }
  if (error.ok() || !WorthAnotherAttempt(error, /*idempotent=*/true)) return error;
  std::clog << "flotilla: group " << request.group() << ": a commit failed; its batch is redelivered unless it was committed: " << error
            << "\n";
  return {};
}

}  // namespace

const Error& Transaction::Send(const std::string& topic, const RecordView& record, std::optional<int32_t> partition) {
  if (!error_.ok()) return error_;
  if (!IsUtf8(topic) || !std::ranges::all_of(record.headers, [](const HeaderView& header) { return IsUtf8(header.key); })) {
    error_ = Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever, "the name of a topic or header is not UTF-8");
    return error_;
  }
  v1::RecordSet& records = RecordsFor(topic, partition);
  bytes_ += EncodedSize(record);
  if (bytes_ > kTransactionBytesMax || items_.size() > kTransactionItemsMax) {
    error_ = Error(ErrorCode::kInvalidArgument, reasons::kLimitExceeded, Retry::kNever,
                   "a transaction holds at most 8 MiB, and 1000 topics and explicit partitions; send less in each, or lower records_max");
    return error_;
  }
  CopyRecord(record, records.add_records());
  return error_;
}

v1::RecordSet& Transaction::RecordsFor(const std::string& topic, std::optional<int32_t> partition) {
  v1::RecordSet*& records = items_[{topic, partition}];
  if (records != nullptr) return *records;
  v1::ProduceRequest* write = request_.add_writes();
  write->mutable_topic()->set_name(topic);
  v1::ProduceItem* item = write->add_items();
  if (partition) item->set_partition(*partition);
  records = item->mutable_batch()->mutable_records();
  bytes_ += topic.size() + kItemFramingBytes;
  return *records;
}

Error Transact(Client& client, const std::function<Error(Transaction&)>& body, const TransactOptions& options) {
  v1::CommitRequest request;
  if (Error error = CollectWrites(body, request); !error.ok()) return error;
  if (request.writes().empty()) return {};
  // Also discovers the nodes, so that the commit can fail over.
  if (const Result<int32_t> known = client.PartitionCount(request.writes(0).topic().name()); !known.ok()) return known.error();
  TransactionalIds& ids = client.transactional_ids();
  const bool generated = options.transactional_id.empty();
  request.set_transactional_id(generated ? ids.Take() : options.transactional_id);
  request.set_sequence(ids.NextSequence(client.clock().WallMillis()));
  Error error = CommitAtomicWrite(client, request);
  if (generated) ids.Release(request.transactional_id());
  return error;
}

Error Process(Client& client, const ProcessOptions& options, const std::function<Error(Batch, Transaction&)>& body) {
  TransactionalMember member(client, options);
  while (!options.stop.stop_requested()) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const v1::PollResponse response, member.Poll());
    if (response.records().empty()) continue;
    const std::vector<ConsumedRecord> batch = ConsumedRecordsOf(response);
    v1::CommitRequest request = member.CommitRequest();
    if (Error error = CollectWrites([&](Transaction& transaction) { return body(batch, transaction); }, request); !error.ok()) return error;
    if (Error error = CommitBatch(client, request); !error.ok()) return error;
  }
  return {};
}

}  // namespace flotilla::client
