// `transaction`: lists, describes and aborts transactions.
#include <algorithm>
#include <chrono>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "client/cli/admin_text.h"
#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/group_text.h"
#include "client/cli/pages.h"
#include "client/cli/session.h"
#include "client/cli/table.h"
#include "client/text/text.h"
#include "flotilla/v1/transaction.pb.h"

namespace flotilla::cli {
namespace {

struct TransactionOptions {
  std::string transactional_id;
  std::optional<int64_t> id;
  std::string topic;
  std::string prefix;
  std::string older_than;
  bool all = false;
  bool dry_run = false;
};

// "prepare-commit" of TRANSACTION_STATE_PREPARE_COMMIT.
std::string TransactionWord(const std::string& name, std::string_view prefix) {
  std::string word = ShortName(name, prefix);
  std::replace(word.begin(), word.end(), '_', '-');
  return word;
}

std::string TransactionStateText(const v1::TransactionDescription& transaction) {
  return TransactionWord(v1::TransactionState_Name(transaction.state()), "TRANSACTION_STATE_");
}

void PrintTransactions(Session& session, const google::protobuf::RepeatedPtrField<v1::TransactionDescription>& transactions) {
  const int64_t now_ms = SystemClock().WallMillis();
  Table table({"ID", "TRANSACTIONAL-ID", "GROUP", "USER", "STATE", "AGE", "TIMEOUT-IN"});
  for (const v1::TransactionDescription& one : transactions) {
    table.Add({one.transaction_id() == 0 ? "" : std::to_string(one.transaction_id()), NameText(one.transactional_id()),
               NameText(one.group()), NameText(one.user()), TransactionStateText(one),
               one.start_time_ms() == 0 ? "" : SpanText(std::max<int64_t>(0, now_ms - one.start_time_ms())),
               one.state() == v1::TRANSACTION_STATE_ONGOING ? SpanText(one.timeout_left_ms()) : ""});
  }
  table.Print(session.out());
}

std::string TransactionPartitionsText(const v1::TransactionDescription& transaction) {
  std::vector<std::string> names;
  for (const v1::TopicPartitions& topic : transaction.topics()) {
    for (const int32_t partition : topic.partitions()) names.push_back(TopicText(topic.topic()) + "/" + std::to_string(partition));
  }
  return JoinText(names);
}

// One row for each field that is known.
void PrintTransaction(Session& session, const v1::TransactionDescription& transaction) {
  Table table({"FIELD", "VALUE"});
  const auto add = [&table](const char* field, bool known, const std::string& value) {
    if (known && !value.empty()) table.Add({field, value});
  };
  const bool open = transaction.state() == v1::TRANSACTION_STATE_ONGOING;
  std::vector<std::string> groups;
  for (const std::string& group : transaction.pending_groups()) groups.push_back(NameText(group));
  add("id", transaction.transaction_id() != 0, std::to_string(transaction.transaction_id()));
  add("transactional-id", true, NameText(transaction.transactional_id()));
  add("state", true, TransactionStateText(transaction));
  add("abort-reason", transaction.abort_reason() != v1::ABORT_REASON_UNSPECIFIED,
      TransactionWord(v1::AbortReason_Name(transaction.abort_reason()), "ABORT_REASON_"));
  add("producer-id", transaction.producer_id() != 0, std::to_string(transaction.producer_id()));
  add("producer-epoch", transaction.producer_id() != 0, std::to_string(transaction.producer_epoch()));
  add("group", true, NameText(transaction.group()));
  add("member", true, NameText(transaction.member()));
  add("user", true, NameText(transaction.user()));
  add("address", true, transaction.address());
  add("started", transaction.start_time_ms() != 0, TimeText(transaction.start_time_ms()));
  add("ended", transaction.end_time_ms() != 0, TimeText(transaction.end_time_ms()));
  add("timeout", transaction.timeout_ms() != 0, SpanText(transaction.timeout_ms()));
  add("timeout-in", open, SpanText(transaction.timeout_left_ms()));
  add(open ? "partitions" : "markers-pending", true, TransactionPartitionsText(transaction));
  add("pending-offsets-in", true, JoinText(groups));
  add("coordinator", transaction.coordinator_node_id() != 0, std::to_string(transaction.coordinator_node_id()));
  table.Print(session.out());
}

int ListTransactions(Session& session, const TransactionOptions& options) {
  v1::ListTransactionsRequest request;
  request.set_transactional_id_prefix(options.prefix);
  if (!options.topic.empty()) request.mutable_topic()->set_name(options.topic);
  if (!options.older_than.empty()) {
    const std::optional<Duration> age = ParseDuration(options.older_than);
    if (!age) return session.FailUsage("--older-than is '" + Excerpt(options.older_than) + "'; use a duration such as 30s or 5m");
    request.set_min_age_ms(*age / std::chrono::milliseconds(1));
  }
  if (options.all) {
    for (int state = v1::TRANSACTION_STATE_EMPTY; state <= v1::TransactionState_MAX; ++state) {
      request.add_states(static_cast<v1::TransactionState>(state));
    }
  }
  v1::ListTransactionsResponse response;
  const client::Error error = CallAllPages(session, request, &response);
  if (!error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  PrintTransactions(session, response.transactions());
  return kExitOk;
}

client::Result<v1::GetTransactionResponse> FindTransaction(Session& session, const TransactionOptions& options) {
  if (options.transactional_id.empty() && options.id.value_or(0) < 1) {
    return GroupUsage("give a TRANSACTIONAL_ID, or --id with a number from 1; flotilla transaction list shows both");
  }
  v1::GetTransactionRequest request;
  request.set_transactional_id(options.transactional_id);
  request.set_transaction_id(options.id.value_or(0));
  request.set_with_participants(true);
  v1::GetTransactionResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return error;
  return response;
}

int DescribeTransaction(Session& session, const TransactionOptions& options) {
  const auto found = FindTransaction(session, options);
  if (!found.ok()) return session.Fail(found.error());
  if (session.json()) return session.PrintJson(*found), kExitOk;
  PrintTransaction(session, found->transaction());
  return kExitOk;
}

// Finds the transaction first and then names both ids. So the producer's next transaction is never aborted in its place, and `alter` on the
// transactional id is enough.
int AbortTransaction(Session& session, const TransactionOptions& options) {
  const auto found = FindTransaction(session, options);
  if (!found.ok()) return session.Fail(found.error());
  const v1::TransactionDescription& transaction = found->transaction();
  if (transaction.transaction_id() == 0) {
    return session.Fail(client::Error(client::ErrorCode::kNotFound, "TRANSACTION_NOT_FOUND", client::Retry::kNever,
                                      "transactional id " + NameText(options.transactional_id) + " has no transaction to abort"));
  }
  const std::string id = std::to_string(transaction.transaction_id());
  const std::string consequence = "aborts transaction " + id + "; its records and pending offsets are discarded";
  if (!options.dry_run && !session.Confirm(consequence, options.id ? id : options.transactional_id)) return kExitUsage;

  v1::AbortTransactionRequest request;
  request.set_transactional_id(transaction.transactional_id());
  request.set_transaction_id(transaction.transaction_id());
  request.set_validate_only(options.dry_run);
  v1::AbortTransactionResponse response;
  const client::Error error = session.Call(request, &response);
  if (!error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  PrintTransaction(session, response.transaction());
  session.Say(options.dry_run ? "nothing was changed" : "aborted transaction " + id);
  return kExitOk;
}

void AddTransactionName(Command command, TransactionOptions& options) {
  const Option name =
      command.AddOption("TRANSACTIONAL_ID", options.transactional_id, "The last transaction of this transactional id; default: use --id");
  command.AddOption("--id", options.id, "The transaction with this number; default: use TRANSACTIONAL_ID").Excludes(name);
}

}  // namespace

void AddTransactionCommands(Command app, Session& session) {
  const Command transaction = app.AddCommand("transaction", "Inspect and abort transactions").RequireSubcommand();
  const auto add = [&](const char* verb, const char* about, int (*run)(Session&, const TransactionOptions&)) {
    auto options = std::make_shared<TransactionOptions>();
    const Command command = transaction.AddCommand(verb, about);
    command.OnParsed([&session, options, run] { session.action = [&session, options, run] { return run(session, *options); }; });
    return std::pair<Command, TransactionOptions&>(command, *options);
  };
  {
    auto [command, options] = add("list", "List the transactions that are open or lack markers", ListTransactions);
    command.AddOption("--topic", options.topic, "Only transactions that have written this topic; default: all");
    command.AddOption("--prefix", options.prefix, "Only transactional ids with this prefix; default: all");
    command.AddOption("--older-than", options.older_than, "Only transactions that began at least this long ago; default: all")
        .ValueName("TIME");
    command.AddFlag("--all", options.all, "Also list the last transaction of each idle transactional id");
  }
  {
    auto [command, options] = add("describe", "Show a transaction's state, owner and partitions", DescribeTransaction);
    AddTransactionName(command, options);
  }
  {
    auto [command, options] = add("abort", "Abort an open transaction, so that readers continue", AbortTransaction);
    AddTransactionName(command, options);
    command.AddFlag("--dry-run", options.dry_run, "Show the transaction that would be aborted, and change nothing");
  }
}

}  // namespace flotilla::cli
