// DescribeClientQuotas and AlterClientQuotas, on the byte rates of Flotilla's users. Reference parameters of the coroutines outlive their
// tasks.
#include <bit>
#include <cmath>
#include <optional>
#include <string>
#include <utility>

#include "client/cpp/client.h"
#include "client/gateway/kafka/admin/admin_handlers.h"
#include "client/gateway/kafka/wire/quota_messages.h"
#include "flotilla/v1/security.pb.h"
#include "storage/base/utf8.h"

namespace flotilla::gateway::kafka {
namespace {

constexpr char kUserEntity[] = "user";
constexpr char kProducerByteRate[] = "producer_byte_rate";
constexpr char kConsumerByteRate[] = "consumer_byte_rate";
constexpr char kDefaultQuotaUser[] = "*";
constexpr int64_t kRemovedLimit = -1;
// A filter's match types. Any other matches every name.
constexpr int8_t kMatchName = 0;
constexpr int8_t kMatchDefault = 1;

bool MatchesQuotaFilter(const wire::DescribeClientQuotasRequest& request, const std::optional<std::string>& user) {
  for (const wire::QuotaFilter& filter : request.components) {
    if (filter.entity_type != kUserEntity) return false;
    if (filter.match_type == kMatchName && (!user.has_value() || filter.match != user)) return false;
    if (filter.match_type == kMatchDefault && user.has_value()) return false;
  }
  return !request.strict || !request.components.empty();
}

// Flotilla's 0 lifts the default's limit. Kafka has no such value, and uses the largest one for that.
wire::QuotaValue ToQuotaValue(std::string key, int64_t rate) {
  return {.key = std::move(key), .value_bits = std::bit_cast<int64_t>(static_cast<double>(rate == 0 ? INT64_MAX : rate))};
}

Task<wire::DescribeClientQuotasResponse> HandleDescribeClientQuotas(Context& context, const wire::DescribeClientQuotasRequest& request) {
  v1::ListQuotasRequest call;
  v1::ListQuotasResponse listed;
  const client::Error error = co_await CallForAllPages(context, call, listed);
  wire::DescribeClientQuotasResponse response;
  SetItemError(response, ToKafkaError(error, ErrorScope::kAdmin), error.message());
  for (const v1::UserQuota& row : listed.quotas()) {
    const std::optional<std::string> user = row.user() == kDefaultQuotaUser ? std::nullopt : std::optional(row.user());
    wire::DescribedQuota described{.entity = {{.entity_type = kUserEntity, .entity_name = user}}};
    const v1::Quota& quota = row.quota();
    if (quota.has_in_bytes_per_second()) described.values.push_back(ToQuotaValue(kProducerByteRate, quota.in_bytes_per_second()));
    if (quota.has_out_bytes_per_second()) described.values.push_back(ToQuotaValue(kConsumerByteRate, quota.out_bytes_per_second()));
    if (error.ok() && !described.values.empty() && MatchesQuotaFilter(request, user)) response.entries.push_back(std::move(described));
  }
  co_return response;
}

Status InvalidQuota(std::string message) { return {Reason::kInvalidArgument, std::move(message)}; }

Result<int64_t> ToByteRate(const wire::QuotaOperation& operation) {
  if (operation.remove) return kRemovedLimit;
  const auto rate = std::bit_cast<double>(operation.value_bits);
  if (rate < 1 || rate != std::floor(rate)) return InvalidQuota(operation.key + " must be a positive whole number");
  return rate >= static_cast<double>(INT64_MAX) ? 0 : static_cast<int64_t>(rate);
}

Result<v1::SetQuotaRequest> ToSetQuota(const wire::QuotaAlteration& alteration) {
  if (alteration.entity.size() != 1 || alteration.entity.front().entity_type != kUserEntity) {
    return InvalidQuota("Flotilla has quotas only for users, and none for client ids or addresses");
  }
  const std::optional<std::string>& user = alteration.entity.front().entity_name;
  if (user == kDefaultQuotaUser || !IsUtf8(user.value_or(""))) return InvalidQuota("no user can have this name");
  v1::SetQuotaRequest call;
  call.set_user(user.value_or(kDefaultQuotaUser));
  for (const wire::QuotaOperation& operation : alteration.ops) {
    if (operation.key != kProducerByteRate && operation.key != kConsumerByteRate) {
      return InvalidQuota("the quota " + Escaped(operation.key) + " is not supported; use producer_byte_rate or consumer_byte_rate");
    }
    FLOTILLA_ASSIGN_OR_RETURN(const int64_t rate, ToByteRate(operation));
    if (operation.key == kProducerByteRate) call.mutable_quota()->set_in_bytes_per_second(rate);
    else call.mutable_quota()->set_out_bytes_per_second(rate);
  }
  return call;
}

// SetQuota cannot only validate. These two calls fail without its grant, and for an unknown user.
Task<client::Error> ValidateSetQuota(Context& context, const v1::SetQuotaRequest& call) {
  v1::ListQuotasRequest list;
  list.set_page_size(1);
  v1::ListQuotasResponse listed;
  const client::Error denied = co_await context.Call(list, listed);
  if (!denied.ok() || call.user() == kDefaultQuotaUser) co_return denied;
  v1::CheckAccessRequest check;
  check.set_user(call.user());
  check.mutable_wanted()->set_action(v1::ACTION_DESCRIBE);
  check.mutable_wanted()->set_kind(v1::RESOURCE_KIND_CLUSTER);
  v1::CheckAccessResponse checked;
  co_return co_await context.Call(check, checked);
}

Task<wire::AlterClientQuotasResponse> HandleAlterClientQuotas(Context& context, const wire::AlterClientQuotasRequest& request) {
  wire::AlterClientQuotasResponse response;
  for (const wire::QuotaAlteration& alteration : request.entries) {
    wire::AlteredQuota& result = response.entries.emplace_back();
    result.entity = alteration.entity;
    Result<v1::SetQuotaRequest> call = ToSetQuota(alteration);
    if (!call.ok()) {
      SetItemError(result, wire::ErrorCode::kInvalidRequest, call.status().message());
      continue;
    }
    v1::SetQuotaResponse set;
    const Task<client::Error> change = request.validate_only ? ValidateSetQuota(context, *call) : context.Call(*call, set);
    const client::Error error = co_await change;
    SetItemError(result, ToKafkaError(error, ErrorScope::kAdmin), error.message());
  }
  co_return response;
}

}  // namespace

void RegisterQuotaHandlers(DispatchTable& table) {
  table.Add(&HandleDescribeClientQuotas);
  table.Add(&HandleAlterClientQuotas);
}

}  // namespace flotilla::gateway::kafka
