// The traits of the methods: every unary method declares them, and proto/methods.h reads them.
#include "proto/methods.h"

#include <google/protobuf/descriptor.h>
#include <gtest/gtest.h>

#include <sstream>
#include <string>
#include <vector>

#include "flotilla/internal/v1/raw.pb.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/coordination.pb.h"
#include "flotilla/v1/errors.pb.h"
#include "flotilla/v1/produce.pb.h"
#include "flotilla/v1/security.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "tests/proto/proto_source.h"

namespace flotilla::proto_test {
namespace {

std::vector<const ApiMethod*> UnaryMethods() {
  std::vector<const ApiMethod*> methods;
  const google::protobuf::FileDescriptorSet set = LoadDescriptors(FLOTILLA_DESCRIPTORS);
  for (const auto& file : set.file()) {
    if (file.package() != "flotilla.v1") continue;
    for (const auto& service : file.service()) {
      for (const auto& rpc : service.method()) {
        if (rpc.client_streaming() || rpc.server_streaming()) continue;
        methods.push_back(FindApiMethod("/flotilla.v1." + service.name() + "/" + rpc.name()));
      }
    }
  }
  return methods;
}

// Whether the path leads through messages to a single value.
bool NamesAValue(const google::protobuf::Descriptor* type, const std::string& path) {
  const google::protobuf::FieldDescriptor* field = nullptr;
  std::istringstream steps(path);
  for (std::string step; std::getline(steps, step, '.'); type = field->message_type()) {
    field = type == nullptr ? nullptr : type->FindFieldByName(step);
    if (field == nullptr) return false;
  }
  return field != nullptr && type == nullptr && !field->is_repeated();
}

bool IsRetried(const google::protobuf::Message& request) { return IsIdempotent(*ApiMethodOf(request), request); }

TEST(MethodTraitsTest, EveryUnaryMethodDeclaresItsIdempotency) {
  const std::vector<const ApiMethod*> methods = UnaryMethods();
  EXPECT_GT(methods.size(), 100U);
  for (const ApiMethod* method : methods) {
    ASSERT_NE(method, nullptr);
    const v1::MethodTraits& traits = method->options().GetExtension(v1::method_traits);
    EXPECT_NE(traits.idempotency(), v1::IDEMPOTENCY_UNSPECIFIED) << method->name() << " needs `option (method_traits)`";
    EXPECT_EQ(traits.idempotency() == v1::IDEMPOTENCY_IF_SET, !traits.fields().empty()) << method->name();
    for (const std::string& path : traits.fields()) EXPECT_TRUE(NamesAValue(method->input_type(), path)) << method->name() << " " << path;
  }
}

TEST(MethodTraitsTest, OnlyTheExactPathOfAPublicMethodIsFound) {
  EXPECT_EQ(FindApiMethod("/flotilla.v1.AdminService/GetTopic"), ApiMethodOf(v1::GetTopicRequest()));
  EXPECT_EQ(FindApiMethod("/flotilla.v1.AdminService.GetTopic"), nullptr);
  EXPECT_EQ(FindApiMethod("/flotilla.internal.v1.ForwardService/ForwardCall"), nullptr);
  EXPECT_EQ(ApiMethodOf(v1::TopicRef()), nullptr);
}

TEST(MethodTraitsTest, ACallThatCouldDoHarmTwiceIsNotRetried) {
  EXPECT_FALSE(IsRetried(v1::CreateApiKeyRequest()));
  v1::ForceUnlockRequest unlock;
  EXPECT_FALSE(IsRetried(unlock));
  unlock.set_token(7);
  EXPECT_TRUE(IsRetried(unlock));
}

TEST(MethodTraitsTest, AnOptionalFieldIsSetEvenIfItIsZero) {
  v1::InitTransactionsRequest request;
  request.set_expected_epoch(0);
  EXPECT_TRUE(IsRetried(request));
}

TEST(MethodTraitsTest, EveryItemOfAProduceNeedsAProducerId) {
  v1::ProduceRequest request;
  request.add_items()->mutable_batch()->set_producer_id(7);
  EXPECT_TRUE(IsRetried(request));
  request.add_items();
  EXPECT_FALSE(IsRetried(request));
}

TEST(MethodTraitsTest, ARawTwinHasTheTraitsOfItsMethod) {
  internal::v1::RawCommitRequest request;
  EXPECT_FALSE(IsIdempotent(*ApiMethodOf(v1::CommitRequest()), request));
  request.set_queue("jobs");
  EXPECT_TRUE(IsIdempotent(*ApiMethodOf(v1::CommitRequest()), request));
}

}  // namespace
}  // namespace flotilla::proto_test
