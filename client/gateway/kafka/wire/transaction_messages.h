// The messages of transactional producers, and those that describe transactions. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"
#include "client/gateway/kafka/wire/offset_messages.h"

namespace flotilla::gateway::wire {

// Shared by several of these messages.
struct TransactionTopic {
  std::string name;
  std::vector<int32_t> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

// ---- AddPartitionsToTxn

struct AddPartitionsToTxnRequest {
  std::string transactional_id;
  int64_t producer_id = 0;
  int16_t producer_epoch = 0;
  std::vector<TransactionTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.transactional_id);
    field(m.producer_id);
    field(m.producer_epoch);
    field(m.topics);
  }
};

struct AddPartitionsToTxnResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.error_code);
  }
};

struct AddPartitionsToTxnResponseTopic {
  std::string name;
  std::vector<AddPartitionsToTxnResponsePartition> results;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.results);
  }
};

struct AddPartitionsToTxnResponse {
  int32_t throttle_time_ms = 0;
  std::vector<AddPartitionsToTxnResponseTopic> results;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.results);
  }
};

// ---- AddOffsetsToTxn

struct AddOffsetsToTxnRequest {
  std::string transactional_id;
  int64_t producer_id = 0;
  int16_t producer_epoch = 0;
  std::string group_id;

  static void Fields(auto& m, auto& field) {
    field(m.transactional_id);
    field(m.producer_id);
    field(m.producer_epoch);
    field(m.group_id);
  }
};

struct AddOffsetsToTxnResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
  }
};

// ---- EndTxn

struct EndTxnRequest {
  std::string transactional_id;
  int64_t producer_id = 0;
  int16_t producer_epoch = 0;
  bool committed = false;

  static void Fields(auto& m, auto& field) {
    field(m.transactional_id);
    field(m.producer_id);
    field(m.producer_epoch);
    field(m.committed);
  }
};

struct EndTxnResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
  }
};

// ---- TxnOffsetCommit

struct TxnOffsetCommitRequestPartition {
  int32_t partition_index = 0;
  int64_t committed_offset = 0;
  int32_t committed_leader_epoch = -1;
  std::string committed_metadata;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.committed_offset);
    field(m.committed_leader_epoch, Since(2));
    field(m.committed_metadata, Nullable());
  }
};

struct TxnOffsetCommitRequestTopic {
  std::string name;
  std::vector<TxnOffsetCommitRequestPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct TxnOffsetCommitRequest {
  std::string transactional_id;
  std::string group_id;
  int64_t producer_id = 0;
  int16_t producer_epoch = 0;
  int32_t generation_id = -1;
  std::string member_id;
  std::optional<std::string> group_instance_id;
  std::vector<TxnOffsetCommitRequestTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.transactional_id);
    field(m.group_id);
    field(m.producer_id);
    field(m.producer_epoch);
    field(m.generation_id, Since(3));
    field(m.member_id, Since(3));
    field(m.group_instance_id, Since(3).Nullable());
    field(m.topics);
  }
};

struct TxnOffsetCommitResponse {
  int32_t throttle_time_ms = 0;
  std::vector<OffsetCommitResponseTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.topics);
  }
};

// ---- DescribeProducers

struct DescribeProducersRequest {
  std::vector<TransactionTopic> topics;

  static void Fields(auto& m, auto& field) { field(m.topics); }
};

struct DescribeProducersResponseProducer {
  int64_t producer_id = 0;
  int32_t producer_epoch = 0;
  int32_t last_sequence = -1;
  int64_t last_timestamp = -1;
  int32_t coordinator_epoch = -1;
  int64_t current_txn_start_offset = -1;

  static void Fields(auto& m, auto& field) {
    field(m.producer_id);
    field(m.producer_epoch);
    field(m.last_sequence);
    field(m.last_timestamp);
    field(m.coordinator_epoch);
    field(m.current_txn_start_offset);
  }
};

struct DescribeProducersResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<DescribeProducersResponseProducer> active_producers;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.active_producers);
  }
};

struct DescribeProducersResponseTopic {
  std::string name;
  std::vector<DescribeProducersResponsePartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct DescribeProducersResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DescribeProducersResponseTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.topics);
  }
};

// ---- DescribeTransactions

struct DescribeTransactionsRequest {
  std::vector<std::string> transactional_ids;

  static void Fields(auto& m, auto& field) { field(m.transactional_ids); }
};

struct DescribeTransactionsResponseState {
  ErrorCode error_code = ErrorCode::kNone;
  std::string transactional_id;
  std::string transaction_state;
  int32_t transaction_timeout_ms = 0;
  int64_t transaction_start_time_ms = -1;
  int64_t producer_id = -1;
  int16_t producer_epoch = -1;
  std::vector<TransactionTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.transactional_id);
    field(m.transaction_state);
    field(m.transaction_timeout_ms);
    field(m.transaction_start_time_ms);
    field(m.producer_id);
    field(m.producer_epoch);
    field(m.topics);
  }
};

struct DescribeTransactionsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DescribeTransactionsResponseState> transaction_states;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.transaction_states);
  }
};

// ---- ListTransactions

struct ListTransactionsRequest {
  std::vector<std::string> state_filters;
  std::vector<int64_t> producer_id_filters;
  int64_t duration_filter = -1;

  static void Fields(auto& m, auto& field) {
    field(m.state_filters);
    field(m.producer_id_filters);
    field(m.duration_filter, Since(1));
  }
};

struct ListTransactionsResponseState {
  std::string transactional_id;
  int64_t producer_id = 0;
  std::string transaction_state;

  static void Fields(auto& m, auto& field) {
    field(m.transactional_id);
    field(m.producer_id);
    field(m.transaction_state);
  }
};

struct ListTransactionsResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<std::string> unknown_state_filters;
  std::vector<ListTransactionsResponseState> transaction_states;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
    field(m.unknown_state_filters);
    field(m.transaction_states);
  }
};

}  // namespace flotilla::gateway::wire
