#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <type_traits>
#include <vector>

#include "client/gateway/kafka/wire/codec.h"
#include "client/gateway/kafka/wire/consumer_protocol.h"
#include "client/gateway/kafka/wire/limits.h"
#include "client/gateway/kafka/wire/messages.h"
#include "tests/unit/gateway/hex.h"

namespace flotilla::gateway::wire {
namespace {

using ::testing::ElementsAre;

// Visits the fields of one version and logs their values. With `fill`, it first gives each field another value.
struct FieldVisitor {
  int16_t version = 0;
  bool fill = false;
  bool leave_nulls = false;
  int counter = 0;
  std::string log;

  template <typename T>
  void operator()(T& value, FieldSpec spec = {}) {
    if (spec.ExistsIn(version)) Visit(value);
  }
  template <typename T>
  void operator()(std::optional<T>& value, FieldSpec spec = {}) {
    if (!spec.ExistsIn(version)) return;
    if (fill && !(leave_nulls && (spec.is_tagged() || spec.IsNullableIn(version)))) value.emplace();
    log += value ? "set " : "null ";
    if (value) Visit(*value);
  }

  template <typename T>
  void Visit(T& value) {
    if constexpr (std::is_class_v<T>) {
      ForEachField(value, *this);
    } else {
      if (fill) value = static_cast<T>(++counter);
      log += std::to_string(static_cast<int64_t>(value)) + " ";
    }
  }
  template <typename T>
  void Visit(std::vector<T>& values) {
    if (fill) values.resize(2);
    log += std::to_string(values.size()) + "x ";
    for (T& value : values) Visit(value);
  }
  void Visit(std::string& value) {
    if (fill) value = std::to_string(++counter);
    log += value + " ";
  }
  void Visit(Bytes& value) {
    if (fill) value = Bytes(std::to_string(++counter));
    log += std::string(value.view()) + " ";
  }
  void Visit(Uuid& value) {
    for (uint8_t& byte : value) Visit(byte);
  }
};

Bytes WithoutSize(const Buffers& buffers) {
  const Bytes frame = Concatenate(buffers);
  return frame.Slice(4, frame.size() - 4);
}

template <typename Message>
Bytes EncodedBody(const Message& message, int16_t version) {
  const RequestHeader header = {.api_key = MessageTraits<Message>::kApi.key, .api_version = version, .client_id = "client"};
  if constexpr (requires { typename MessageTraits<Message>::Response; }) {
    return DecodeRequestFrame(WithoutSize(EncodeRequest(header, message)))->body;
  } else {
    return DecodeResponseFrame(WithoutSize(EncodeResponse(header, message)), header)->body;
  }
}

// Fills, encodes and decodes a message. Returns what went wrong.
template <typename Message>
std::string RoundTripProblem(int16_t version, bool leave_nulls) {
  Message message;
  FieldVisitor sent = {.version = version, .fill = true, .leave_nulls = leave_nulls};
  sent(message);
  const Bytes body = EncodedBody(message, version);
  Result<Message> decoded = Decode<Message>(body, version);
  if (!decoded.ok()) return decoded.status().ToString();
  FieldVisitor received = {.version = version};
  received(*decoded);
  if (received.log != sent.log) return "sent " + sent.log + "but received " + received.log;
  for (size_t size = 0; size < body.size(); ++size) {
    if (Decode<Message>(body.Slice(0, size), version).ok()) return "accepted when truncated to " + std::to_string(size);
  }
  return "";
}

void ExpectRoundTrips(const Api& api, std::string (*problem)(int16_t, bool)) {
  for (int16_t version = api.min_version; version <= api.max_version; ++version) {
    EXPECT_EQ(problem(version, false), "") << api.name << " v" << version;
    EXPECT_EQ(problem(version, true), "") << api.name << " v" << version << " with nulls";
  }
}

TEST(KafkaCodecTest, EveryMessageAndVersionRoundTripsAndIsRejectedWhenTruncated) {
#define FLOTILLA_ROUND_TRIP(name, key, min, max, flexible)                       \
  ExpectRoundTrips(*FindApi(ApiKey::k##name), &RoundTripProblem<name##Request>); \
  ExpectRoundTrips(*FindApi(ApiKey::k##name), &RoundTripProblem<name##Response>);
  FLOTILLA_KAFKA_APIS(FLOTILLA_ROUND_TRIP)
#undef FLOTILLA_ROUND_TRIP
}

TEST(KafkaCodecTest, FlexibleRequestKeepsTheInt16LengthOfItsClientId) {
  const RequestHeader header = {.api_key = ApiKey::kHeartbeat, .api_version = 4, .correlation_id = 7, .client_id = "c"};
  const HeartbeatRequest request = {.group_id = "g", .generation_id = 5, .member_id = "m"};
  EXPECT_EQ(Concatenate(EncodeRequest(header, request)).view(), Hex("00000016 000c 0004 00000007 000163 00 0267 00000005 026d 00 00"));
}

TEST(KafkaCodecTest, ApiVersionsResponseHasNoTagsInItsHeader) {
  const RequestHeader header = {.api_key = ApiKey::kApiVersions, .api_version = 3, .correlation_id = 7};
  ApiVersionsResponse response;
  response.api_keys.push_back({.api_key = 18, .min_version = 0, .max_version = 3});
  response.zk_migration_ready = true;
  EXPECT_EQ(Concatenate(EncodeResponse(header, response)).view(), Hex("00000016 00000007 0000 02 0012 0000 0003 00 00000000 01 03 01 01"));
}

TEST(KafkaCodecTest, UnsupportedVersionHasAHeaderButNoBody) {
  const Result<RequestFrame> frame = DecodeRequestFrame(Bytes(Hex("0012 0063 00000007 ffff 00")));
  ASSERT_TRUE(frame.ok());
  EXPECT_EQ(frame->header.correlation_id, 7);
  EXPECT_EQ(Decode<ApiVersionsRequest>(frame->body, frame->header.api_version).status().reason(), Reason::kInvalidArgument);
}

TEST(KafkaCodecTest, UnknownTagsAndTrailingBytesAreSkipped) {
  const auto request = Decode<MetadataRequest>(Bytes(Hex("02 0274 01 09 02 abcd 00 00 01 00 ffff")), 9);
  ASSERT_TRUE(request.ok());
  EXPECT_TRUE(request->include_topic_authorized_operations);
}

TEST(KafkaCodecTest, InvalidLengthsAreRejected) {
  for (const char* count : {"7fffffff", "fffffffe", "ffffffff"}) {
    EXPECT_EQ(Decode<DeleteGroupsRequest>(Bytes(Hex(count)), 0).status().reason(), Reason::kCorruptMessage) << count;
  }
}

TEST(KafkaCodecTest, ManyTinyElementsExceedTheLimit) {
  DeleteGroupsRequest request;
  request.groups_names.resize(kElementsMax + 1);
  EXPECT_EQ(Decode<DeleteGroupsRequest>(EncodedBody(request, 2), 2).status().reason(), Reason::kLimitExceeded);
}

TEST(KafkaCodecTest, RecordsAreNotCopied) {
  const Bytes records(std::string(kSharedBytesMin, 'r'));
  FetchResponse response;
  response.responses.emplace_back().partitions.emplace_back().records = records;
  const Buffers buffers = EncodeResponse(RequestHeader{.api_key = ApiKey::kFetch, .api_version = 11}, response);
  ASSERT_EQ(buffers.size(), 2U);
  EXPECT_TRUE(buffers[1].data() == records.data());

  const Bytes body = EncodedBody(response, 11);
  EXPECT_TRUE(Decode<FetchResponse>(body, 11)->responses[0].partitions[0].records.data() == body.data() + body.size() - records.size());
}

TEST(KafkaConsumerProtocolTest, NewerSubscriptionIsReadAsTheLatestKnownVersion) {
  const std::string fields = Hex("00000001 000174 ffffffff 00000000 00000009 000172");
  const auto subscription = DecodeSubscription(Bytes(Hex("0063") + fields + "more"));
  ASSERT_TRUE(subscription.ok());
  EXPECT_THAT(subscription->topics, ElementsAre("t"));
  EXPECT_EQ(subscription->generation_id, 9);
  EXPECT_EQ(subscription->rack_id, "r");
}

TEST(KafkaConsumerProtocolTest, AssignmentIsDecodedAndMayBeEmpty) {
  const std::string bytes = Hex("0000 00000001 000174 00000002 00000000 00000005 ffffffff");
  const auto assignment = DecodeAssignment(Bytes(bytes));
  ASSERT_TRUE(assignment.ok());
  EXPECT_THAT(assignment->assigned_partitions.at(0).partitions, ElementsAre(0, 5));
  EXPECT_EQ(assignment->assigned_partitions.at(0).topic, "t");
  EXPECT_TRUE(DecodeAssignment(Bytes())->assigned_partitions.empty());
}

}  // namespace
}  // namespace flotilla::gateway::wire
