#include "client/gateway/kafka/sasl_messages.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>

namespace flotilla::gateway::kafka {
namespace {

// '|' stands for NUL.
std::string ParsedPlain(std::string message) {
  std::replace(message.begin(), message.end(), '|', '\0');
  const Result<PlainCredentials> credentials = ParsePlainMessage(message);
  return credentials.ok() ? credentials->user + " " + credentials->secret : "invalid";
}

TEST(PlainMessageTest, TheAuthorizationIdIsEmptyOrTheUser) {
  EXPECT_EQ(ParsedPlain("|ann|secret"), "ann secret");
  EXPECT_EQ(ParsedPlain("ann|ann|secret"), "ann secret");
  EXPECT_EQ(ParsedPlain("root|ann|secret"), "invalid");
}

TEST(PlainMessageTest, MalformedMessagesAreRejected) {
  for (const char* message : {"", "ann", "ann|secret", "||", "||secret", "|ann|", "|ann|sec|ret", "|\xff|secret"}) {
    EXPECT_EQ(ParsedPlain(message), "invalid") << message;
  }
}

}  // namespace
}  // namespace flotilla::gateway::kafka
