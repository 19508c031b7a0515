#include "server/broker/transactions/describe_transaction.h"

#include <algorithm>
#include <charconv>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <utility>

#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/broker/messages/paging.h"
#include "server/errors/refusal.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

constexpr size_t kTransactionPageBytesMax = 3 * flotilla::limits::kMiB;

// The order of lists: by transactional id, then by transaction id.
using TransactionSortKey = std::pair<std::string, int64_t>;

template <typename Message>
TransactionSortKey TransactionSortKeyOf(const Message& transaction) {
  return {transaction.transactional_id(), static_cast<int64_t>(transaction.transaction_id())};
}

struct TransactionPage {
  TransactionSortKey after = {"", -1};
  size_t size = 0;
};

// The token holds "TRANSACTION_ID:TRANSACTIONAL_ID".
std::string TransactionPageToken(const v1::TransactionDescription& last) {
  return TokenAfter(std::to_string(last.transaction_id()) + ":" + last.transactional_id());
}

Result<TransactionPage> TransactionPageOf(const v1::ListTransactionsRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const Page page, PageOf(std::min(request.page_size(), limits::kPageSizeMax), request.page_token()));
  if (page.after.empty()) return TransactionPage{.size = page.size};
  const char* const end = page.after.data() + page.after.size();
  int64_t id = 0;
  const auto [colon, error] = std::from_chars(page.after.data(), end, id);
  if (error != std::errc() || colon == end || *colon != ':') return InvalidPageToken(request.page_token());
  return TransactionPage{.after = {std::string(colon + 1, end), id}, .size = page.size};
}

// Fills a page from sorted descriptions.
class TransactionPageBuilder {
 public:
  explicit TransactionPageBuilder(size_t size) : size_(size) {}

  // False: the page is full.
  bool Add(v1::TransactionDescription description) {
    bytes_ += description.ByteSizeLong();
    const auto count = static_cast<size_t>(page_.transactions_size());
    if (count == size_ || (count != 0 && bytes_ > kTransactionPageBytesMax)) {
      NoteMore();
      return false;
    }
    *page_.add_transactions() = std::move(description);
    return true;
  }
  // Requires that the page is not empty.
  void NoteMore() { page_.set_next_page_token(TransactionPageToken(*page_.transactions().rbegin())); }
  v1::ListTransactionsResponse Take() { return std::move(page_); }

 private:
  const size_t size_;
  size_t bytes_ = 0;
  v1::ListTransactionsResponse page_;
};

class TransactionFilter {
 public:
  // References outlive this.
  TransactionFilter(const v1::ListTransactionsRequest& request, const TransactionAudience& audience)
      : request_(request),
        audience_(audience),
        states_(request.states().begin(), request.states().end()),
        producer_ids_(request.producer_ids().begin(), request.producer_ids().end()),
        topic_(Uuid::FromText(request.topic().topic_id())) {
    if (states_.empty()) {
      states_ = {v1::TRANSACTION_STATE_ONGOING, v1::TRANSACTION_STATE_PREPARE_COMMIT, v1::TRANSACTION_STATE_PREPARE_ABORT};
    }
  }

  bool wants_finished() const {
    return !topic_ && (states_.contains(v1::TRANSACTION_STATE_EMPTY) || states_.contains(v1::TRANSACTION_STATE_COMPLETE_COMMIT) ||
                       states_.contains(v1::TRANSACTION_STATE_COMPLETE_ABORT));
  }
  bool Matches(const transactions::Transaction& transaction) const {
    const transactions::TransactionRow& row = transaction.row;
    return states_.contains(row.state()) && row.transactional_id().starts_with(request_.transactional_id_prefix()) &&
           (producer_ids_.empty() || producer_ids_.contains(static_cast<int64_t>(row.producer_id()))) &&
           transaction.AgeMillis(audience_.wall_ms) >= request_.min_age_ms() && (!topic_ || HasTopic(transaction)) &&
           IsTransactionVisible(transaction, audience_);
  }

 private:
  bool HasTopic(const transactions::Transaction& transaction) const {
    const auto first = transaction.participants.lower_bound(transactions::TopicPartition{.topic = *topic_, .partition = 0});
    const auto* partition = first == transaction.participants.end() ? nullptr : std::get_if<transactions::TopicPartition>(&first->first);
    return partition != nullptr && partition->topic == *topic_;
  }

  const v1::ListTransactionsRequest& request_;
  const TransactionAudience& audience_;
  std::set<int> states_;
  const std::set<int64_t> producer_ids_;
  const std::optional<Uuid> topic_;
};

void AddTransactionParticipants(const transactions::Transaction& transaction, const TransactionAudience& audience,
                                v1::TransactionDescription* description) {
  std::map<std::string, v1::TopicPartitions> topics;
  for (const auto& [participant, recovery] : transaction.participants) {
    if (const auto* group = std::get_if<std::string>(&participant)) {
      if (security::Sees(audience.image, audience.principal, security::Kind::kGroup, *group)) description->add_pending_groups(*group);
      continue;
    }
    const auto& partition = std::get<transactions::TopicPartition>(participant);
    const metadata::Topic* topic = audience.image.FindTopic(partition.topic);
    if (topic == nullptr || !security::Sees(audience.image, audience.principal, *topic)) continue;
    v1::TopicPartitions& listed = topics[topic->name];
    if (!listed.has_topic()) *listed.mutable_topic() = RefOf(*topic);
    listed.add_partitions(static_cast<int32_t>(partition.partition));
  }
  for (auto& [name, listed] : topics) *description->add_topics() = std::move(listed);
}

}  // namespace

bool IsTransactionVisible(const transactions::Transaction& transaction, const TransactionAudience& audience) {
  const transactions::TransactionRow& row = transaction.row;
  const auto sees = [&audience](security::Kind kind, const std::string& name) {
    return !name.empty() && security::Sees(audience.image, audience.principal, kind, name);
  };
  return row.user() == security::UserOf(audience.principal) ||
         security::Sees(audience.image, audience.principal, security::Kind::kCluster, "") ||
         sees(security::Kind::kTransactionalId, row.transactional_id()) || sees(security::Kind::kGroup, row.group());
}

v1::TransactionDescription DescribeTransaction(const transactions::Transaction& transaction, int64_t clock_ms,
                                               const TransactionAudience& audience) {
  const transactions::TransactionRow& row = transaction.row;
  v1::TransactionDescription description;
  description.set_transaction_id(static_cast<int64_t>(row.transaction_id()));
  description.set_transactional_id(row.transactional_id());
  description.set_state(row.state());
  description.set_abort_reason(row.abort_reason());
  description.set_producer_id(static_cast<int64_t>(row.producer_id()));
  description.set_producer_epoch(static_cast<int32_t>(row.producer_epoch()));
  description.set_user(row.user());
  description.set_address(row.address());
  description.set_group(row.group());
  description.set_member(row.member());
  description.set_start_time_ms(row.start_time_ms());
  description.set_end_time_ms(row.end_time_ms());
  description.set_timeout_ms(row.timeout_ms());
  if (transaction.open()) description.set_timeout_left_ms(std::max<int64_t>(0, row.deadline_clock_ms() - clock_ms));
  description.set_coordinator_node_id(static_cast<int32_t>(audience.coordinator.value()));
  if (audience.with_participants) AddTransactionParticipants(transaction, audience, &description);
  return description;
}

Status CheckTransactionPage(const v1::ListTransactionsRequest& request) { return TransactionPageOf(request).status(); }

Result<v1::ListTransactionsResponse> ListTransactionsOf(const transactions::TransactionTable& table,
                                                        const v1::ListTransactionsRequest& request, const TransactionAudience& audience) {
  FLOTILLA_ASSIGN_OR_RETURN(const TransactionPage page, TransactionPageOf(request));
  const TransactionFilter filter(request, audience);
  // One more than the page holds shows that there is a next page.
  std::map<TransactionSortKey, transactions::Transaction> first;
  const auto consider = [&](const transactions::Transaction& transaction) {
    TransactionSortKey key = TransactionSortKeyOf(transaction.row);
    if (key <= page.after || (first.size() > page.size && key > first.rbegin()->first) || !filter.Matches(transaction)) return;
    first.emplace(std::move(key), transaction);
    if (first.size() > page.size + 1) first.erase(std::prev(first.end()));
  };
  for (const transactions::Transaction* transaction : table.store().Unfinished()) consider(*transaction);
  const auto& ids = table.store().transactional_ids();
  const std::string& prefix = request.transactional_id_prefix();
  for (auto at = ids.lower_bound(std::max(prefix, page.after.first)); filter.wants_finished() && at != ids.end(); ++at) {
    if (!at->first.starts_with(prefix) || (first.size() > page.size && at->first > first.rbegin()->first.first)) break;
    consider(*table.Lookup(at->first, TransactionId{}));
  }
  TransactionPageBuilder builder(page.size);
  for (const auto& [key, transaction] : first) {
    if (!builder.Add(DescribeTransaction(transaction, table.store().clock_ms(), audience))) break;
  }
  return builder.Take();
}

Result<v1::ListTransactionsResponse> MergeTransactionPages(std::vector<v1::ListTransactionsResponse> pages,
                                                           const v1::ListTransactionsRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const TransactionPage page, TransactionPageOf(request));
  std::map<TransactionSortKey, v1::TransactionDescription> sorted;
  // Beyond the end of a coordinator's full page, some of its transactions are missing.
  std::optional<TransactionSortKey> known_until;
  for (v1::ListTransactionsResponse& part : pages) {
    if (!part.next_page_token().empty() && !part.transactions().empty()) {
      const TransactionSortKey last = TransactionSortKeyOf(*part.transactions().rbegin());
      if (!known_until || last < *known_until) known_until = last;
    }
    for (v1::TransactionDescription& description : *part.mutable_transactions())
      sorted[TransactionSortKeyOf(description)].Swap(&description);
  }
  TransactionPageBuilder builder(page.size);
  for (auto& [key, description] : sorted) {
    if ((known_until && key > *known_until) || !builder.Add(std::move(description))) break;
  }
  if (known_until) builder.NoteMore();
  return builder.Take();
}

}  // namespace flotilla::broker
