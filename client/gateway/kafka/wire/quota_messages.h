// The messages for client quotas. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"

namespace flotilla::gateway::wire {

struct QuotaEntity {
  std::string entity_type;
  std::optional<std::string> entity_name;  // null: the default
};

// ---- DescribeClientQuotas

struct QuotaFilter {
  std::string entity_type;
  int8_t match_type = 0;
  std::optional<std::string> match;
};

struct DescribeClientQuotasRequest {
  std::vector<QuotaFilter> components;
  bool strict = false;
};

struct QuotaValue {
  std::string key;
  int64_t value_bits = 0;  // of a float64
};

struct DescribedQuota {
  std::vector<QuotaEntity> entity;
  std::vector<QuotaValue> values;
};

struct DescribeClientQuotasResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<DescribedQuota> entries;

  void Specs(FieldSpecs& field) const { field(entries, Nullable()); }
};

// ---- AlterClientQuotas

struct QuotaOperation {
  std::string key;
  int64_t value_bits = 0;  // of a float64
  bool remove = false;
};

struct QuotaAlteration {
  std::vector<QuotaEntity> entity;
  std::vector<QuotaOperation> ops;
};

struct AlterClientQuotasRequest {
  std::vector<QuotaAlteration> entries;
  bool validate_only = false;
};

struct AlteredQuota {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<QuotaEntity> entity;
};

struct AlterClientQuotasResponse {
  int32_t throttle_time_ms = 0;
  std::vector<AlteredQuota> entries;
};

}  // namespace flotilla::gateway::wire
