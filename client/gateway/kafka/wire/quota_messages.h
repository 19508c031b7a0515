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

  static void Fields(auto& m, auto& field) {
    field(m.entity_type);
    field(m.entity_name, Nullable());
  }
};

// ---- DescribeClientQuotas

struct QuotaFilter {
  std::string entity_type;
  int8_t match_type = 0;
  std::optional<std::string> match;

  static void Fields(auto& m, auto& field) {
    field(m.entity_type);
    field(m.match_type);
    field(m.match, Nullable());
  }
};

struct DescribeClientQuotasRequest {
  std::vector<QuotaFilter> components;
  bool strict = false;

  static void Fields(auto& m, auto& field) {
    field(m.components);
    field(m.strict);
  }
};

struct QuotaValue {
  std::string key;
  int64_t value_bits = 0;  // of a float64

  static void Fields(auto& m, auto& field) {
    field(m.key);
    field(m.value_bits);
  }
};

struct DescribedQuota {
  std::vector<QuotaEntity> entity;
  std::vector<QuotaValue> values;

  static void Fields(auto& m, auto& field) {
    field(m.entity);
    field(m.values);
  }
};

struct DescribeClientQuotasResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<DescribedQuota> entries;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.entries, Nullable());
  }
};

// ---- AlterClientQuotas

struct QuotaOperation {
  std::string key;
  int64_t value_bits = 0;  // of a float64
  bool remove = false;

  static void Fields(auto& m, auto& field) {
    field(m.key);
    field(m.value_bits);
    field(m.remove);
  }
};

struct QuotaAlteration {
  std::vector<QuotaEntity> entity;
  std::vector<QuotaOperation> ops;

  static void Fields(auto& m, auto& field) {
    field(m.entity);
    field(m.ops);
  }
};

struct AlterClientQuotasRequest {
  std::vector<QuotaAlteration> entries;
  bool validate_only = false;

  static void Fields(auto& m, auto& field) {
    field(m.entries);
    field(m.validate_only);
  }
};

struct AlteredQuota {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<QuotaEntity> entity;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.entity);
  }
};

struct AlterClientQuotasResponse {
  int32_t throttle_time_ms = 0;
  std::vector<AlteredQuota> entries;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.entries);
  }
};

}  // namespace flotilla::gateway::wire
