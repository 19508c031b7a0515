#include "server/metadata/transactional_topics.h"

#include <algorithm>

#include "server/errors/refusal.h"

namespace flotilla::metadata {
namespace {

template <typename Settings>
bool SetsTransactionsTo(const Settings& settings, std::string_view value) {
  const auto setting = settings.find(std::string(kTransactionsSetting));
  return setting != settings.end() && setting->second == value;
}

Status InvalidTransactionsChange(const std::string& message) { return WrongField(kTransactionsSetting, message); }

}  // namespace

bool AcceptsTransactions(const Topic& topic) { return SetsTransactionsTo(topic.configs, "true"); }

Status CheckAcceptsTransactions(const Topic& topic) {
  if (AcceptsTransactions(topic)) return {};
  return Refuse(Refusal::kTransactionsDisabled, "topic " + Quoted(topic.name) + " does not accept transactions; enable them with: " +
                                                    "flotilla topic alter " + topic.name + " --set transactions=true")
      .With("topic", topic.name);
}

Status CheckTransactionsChange(const std::map<std::string, std::string>& set, const std::vector<std::string>& reset, const Topic& topic) {
  if (SetsTransactionsTo(set, "true") && topic.topic_namespace != kDefaultNamespace) {
    return InvalidTransactionsChange("system topics cannot accept transactions; leave the setting as it is");
  }
  const bool turns_off = SetsTransactionsTo(set, "false") || std::ranges::find(reset, kTransactionsSetting) != reset.end();
  if (!turns_off || !AcceptsTransactions(topic)) return {};
  return InvalidTransactionsChange("transactions cannot be turned off in topic " + Quoted(topic.name) +
                                   ", because it may have open or aborted records; copy the records to a new topic");
}

std::vector<std::string> TransactionsConsequences(const std::map<std::string, std::string>& set, const Topic& topic) {
  if (AcceptsTransactions(topic) || !SetsTransactionsTo(set, "true")) return {};
  return {"Readers wait for open transactions, and see offset gaps between batches where records were aborted.",
          "Conditions on keys are refused from now on. The setting transactions cannot be turned off again."};
}

}  // namespace flotilla::metadata
