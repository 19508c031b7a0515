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
};

// ---- AddPartitionsToTxn

struct AddPartitionsToTxnRequest {
  std::string transactional_id;
  int64_t producer_id = 0;
  int16_t producer_epoch = 0;
  std::vector<TransactionTopic> topics;
};

struct AddPartitionsToTxnResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;
};

struct AddPartitionsToTxnResponseTopic {
  std::string name;
  std::vector<AddPartitionsToTxnResponsePartition> results;
};

struct AddPartitionsToTxnResponse {
  int32_t throttle_time_ms = 0;
  std::vector<AddPartitionsToTxnResponseTopic> results;
};

// ---- AddOffsetsToTxn

struct AddOffsetsToTxnRequest {
  std::string transactional_id;
  int64_t producer_id = 0;
  int16_t producer_epoch = 0;
  std::string group_id;
};

struct AddOffsetsToTxnResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
};

// ---- EndTxn

struct EndTxnRequest {
  std::string transactional_id;
  int64_t producer_id = 0;
  int16_t producer_epoch = 0;
  bool committed = false;
};

struct EndTxnResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
};

// ---- TxnOffsetCommit

struct TxnOffsetCommitRequestPartition {
  int32_t partition_index = 0;
  int64_t committed_offset = 0;
  int32_t committed_leader_epoch = -1;
  std::string committed_metadata;

  void Specs(FieldSpecs& field) const {
    field(committed_leader_epoch, Since(2));
    field(committed_metadata, Nullable());
  }
};

struct TxnOffsetCommitRequestTopic {
  std::string name;
  std::vector<TxnOffsetCommitRequestPartition> partitions;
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

  void Specs(FieldSpecs& field) const {
    field(generation_id, Since(3));
    field(member_id, Since(3));
    field(group_instance_id, Since(3).Nullable());
  }
};

struct TxnOffsetCommitResponse {
  int32_t throttle_time_ms = 0;
  std::vector<OffsetCommitResponseTopic> topics;
};

// ---- DescribeProducers

struct DescribeProducersRequest {
  std::vector<TransactionTopic> topics;
};

struct DescribeProducersResponseProducer {
  int64_t producer_id = 0;
  int32_t producer_epoch = 0;
  int32_t last_sequence = -1;
  int64_t last_timestamp = -1;
  int32_t coordinator_epoch = -1;
  int64_t current_txn_start_offset = -1;
};

struct DescribeProducersResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<DescribeProducersResponseProducer> active_producers;
};

struct DescribeProducersResponseTopic {
  std::string name;
  std::vector<DescribeProducersResponsePartition> partitions;
};

struct DescribeProducersResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DescribeProducersResponseTopic> topics;
};

// ---- DescribeTransactions

struct DescribeTransactionsRequest {
  std::vector<std::string> transactional_ids;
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
};

struct DescribeTransactionsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DescribeTransactionsResponseState> transaction_states;
};

// ---- ListTransactions

struct ListTransactionsRequest {
  std::vector<std::string> state_filters;
  std::vector<int64_t> producer_id_filters;
  int64_t duration_filter = -1;

  void Specs(FieldSpecs& field) const { field(duration_filter, Since(1)); }
};

struct ListTransactionsResponseState {
  std::string transactional_id;
  int64_t producer_id = 0;
  std::string transaction_state;
};

struct ListTransactionsResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<std::string> unknown_state_filters;
  std::vector<ListTransactionsResponseState> transaction_states;
};

}  // namespace flotilla::gateway::wire
