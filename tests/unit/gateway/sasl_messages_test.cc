#include "client/gateway/kafka/security/sasl_messages.h"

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

// '|' stands for the separator 0x01.
std::string ParsedBearer(std::string message) {
  std::ranges::replace(message, '|', '\1');
  const Result<BearerCredentials> credentials = ParseBearerMessage(message);
  return credentials.ok() ? credentials->authorization_id + ":" + credentials->token : "invalid";
}

TEST(BearerMessageTest, TheTokenIsFoundAmongExtensions) {
  EXPECT_EQ(ParsedBearer("n,,|auth=Bearer a.b.c||"), ":a.b.c");
  EXPECT_EQ(ParsedBearer("n,a=ann,|host=h|auth=bearer  a.b.c\r\n|trace=1||"), "ann:a.b.c");
}

TEST(BearerMessageTest, MalformedMessagesAreRejected) {
  for (const char* message : {"", "|", "n,,||", "n,,|auth=Bearer ||", "n,,|auth=Basic x||", "n,,|auth=Bearer x", "p=tls,,|auth=Bearer x||",
                              "n,a=|auth=Bearer x||", "n,,|auth=Bearer \xff||"}) {
    EXPECT_EQ(ParsedBearer(message), "invalid") << message;
  }
}

}  // namespace
}  // namespace flotilla::gateway::kafka
