// Transactions: exactly-once processing, and atomic writes. The topics that are written need the setting `transactions`.
//
//   Error error = Process(client, {.group = "billing", .topics = {"orders"}}, [](Batch batch, Transaction& transaction) {
//     for (const ConsumedRecord& order : batch) transaction.Send("bills", {.key = order.key, .value = Price(order.value)});
//     return Error();
//   });
//
//   error = Transact(client, [](Transaction& transaction) {
//     transaction.Send("a", {.value = "1"});
//     return transaction.Send("b", {.value = "2"});
//   });
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/cpp/client.h"
#include "client/cpp/error.h"
#include "client/cpp/group_consumer.h"
#include "client/cpp/record.h"

namespace flotilla::v1 {
class CommitRequest;
class RecordSet;
}  // namespace flotilla::v1

namespace flotilla::client {

namespace reasons {
inline constexpr std::string_view kTransactionEnded = "TRANSACTION_ENDED";
inline constexpr std::string_view kTransactionNotFound = "TRANSACTION_NOT_FOUND";
inline constexpr std::string_view kTransactionsDisabled = "TRANSACTIONS_DISABLED";
inline constexpr std::string_view kConcurrentTransactions = "CONCURRENT_TRANSACTIONS";
}  // namespace reasons

// Buffers records that are committed together or not at all. Valid until the body that received it returns. One thread.
class Transaction {
 public:
  // For Process and Transact. `request` outlives this.
  explicit Transaction(v1::CommitRequest& request) : request_(request) {}
  Transaction(const Transaction&) = delete;
  Transaction& operator=(const Transaction&) = delete;

  // Copies the record. `partition` absent: by the key, as a Producer chooses it. The result is error(), and may be ignored.
  const Error& Send(const std::string& topic, const RecordView& record, std::optional<int32_t> partition = {});

  // The first error of Send, after which the transaction cannot be committed. LIMIT_EXCEEDED: more than 8 MiB, or more than 1,000 topics
  // and explicit partitions.
  const Error& error() const { return error_; }

 private:
  v1::RecordSet& RecordsFor(const std::string& topic, std::optional<int32_t> partition);

  v1::CommitRequest& request_;
  std::map<std::pair<std::string, std::optional<int32_t>>, v1::RecordSet*> items_;  // into request_
  size_t bytes_ = 0;
  Error error_;
};

struct TransactOptions {
  // Only one caller may use it at a time. Default: a generated one with the prefix "atomic-".
  std::string transactional_id = {};
};

// An atomic write: commits all records that `body` sends, or none. An error or exception of `body` commits nothing, and is passed on.
// After an error with Retry::kIfIdempotent the outcome is unknown. Any thread.
Error Transact(Client& client, const std::function<Error(Transaction&)>& body, const TransactOptions& options = {});

// A record of a batch. Its views are valid until the body returns.
struct ConsumedRecord {
  std::string_view topic;
  int32_t partition = 0;
  int64_t offset = 0;
  std::optional<std::string_view> key = {};
  std::optional<std::string_view> value = {};  // absent: a tombstone
  std::vector<HeaderView> headers = {};
  int64_t timestamp_ms = 0;
  // How often a member is known to have died with this record delivered and not committed. A suspected poison record is delivered alone.
  int32_t lost_deliveries = 0;
};

// Never empty. In order within each partition.
using Batch = std::span<const ConsumedRecord>;

// The fields up to `on_notice` are those of GroupConsumerOptions.
struct ProcessOptions {
  std::string group;
  std::vector<std::string> topics;
  StartAt start = {};
  std::string instance = {};
  Duration session = std::chrono::seconds(30);
  Duration handling_max = std::chrono::minutes(5);
  int32_t records_max = 500;
  Duration give_up_after = std::chrono::seconds(30);
  std::function<void(const GroupNotice&)> on_notice = {};
  // Ends the loop after the current batch is committed, or within about a second.
  std::stop_token stop = {};
};

// Exactly-once processing as a member of a group. Calls `body` for each batch. When it returns OK, the records that it has sent and the
// batch's offsets are committed in one transaction. A batch that was not committed is redelivered, so `body` may run more than once for a
// record.
//
// Returns OK after `options.stop`. An error or exception of `body`, or a permanent error of a commit, is passed on, and nothing of that
// batch is committed. The member leaves the group in each case.
Error Process(Client& client, const ProcessOptions& options, const std::function<Error(Batch, Transaction&)>& body);

}  // namespace flotilla::client
