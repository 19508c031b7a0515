#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "client/gateway/http/errors.h"
#include "client/gateway/http/request_parser.h"

namespace flotilla::gateway::web {
namespace {

using testing::ElementsAre;

class HttpParserTest : public testing::Test {
 protected:
  // The status of the error, 200 for a whole request, or 0 for an incomplete one.
  int Parse(std::string_view bytes, size_t piece_bytes) {
    RequestParser parser(settings_);
    rest_.clear();
    for (size_t at = 0; at < bytes.size(); at += piece_bytes) {
      rest_ += bytes.substr(at, piece_bytes);
      client::Error error = parser.Feed(rest_);
      if (error.ok() && parser.has_head()) error = parser.Feed(rest_);
      if (!error.ok()) return StatusOf(error);
    }
    request_ = parser.request();
    return parser.done() ? 200 : 0;
  }

  // The outcome must not depend on how the bytes arrive.
  int Parse(const std::string& bytes) {
    const int bytewise = Parse(bytes, 1);
    EXPECT_EQ(Parse(bytes, bytes.size()), bytewise) << bytes;
    return bytewise;
  }

  const Settings settings_{.header_bytes_max = 200, .body_bytes_max = 10};
  const std::string post_ = "POST /a HTTP/1.1\r\nHost: h\r\n";
  Request request_;
  std::string rest_;
};

TEST_F(HttpParserTest, LeavesThePipelinedRequestInTheInput) {
  ASSERT_EQ(Parse("\r\n" + post_ + "Content-Length: 3\r\nX-Mixed-Case:  v \r\n\r\nabcGET /"), 200);
  EXPECT_EQ(request_.body.view(), "abc");
  EXPECT_EQ(FindField(request_.headers, "x-mixed-case"), "v");
  EXPECT_EQ(rest_, "GET /");
}

TEST_F(HttpParserTest, JoinsChunksAndDropsTrailers) {
  ASSERT_EQ(Parse(post_ + "Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1;x=y\r\nc\r\n0\r\nAuthorization: late\r\n\r\n"), 200);
  EXPECT_EQ(request_.body.view(), "abc");
  EXPECT_EQ(FindField(request_.headers, "authorization"), std::nullopt);
}

TEST_F(HttpParserTest, BodyLimitIsExact) {
  EXPECT_EQ(Parse(post_ + "Content-Length: 10\r\n\r\n0123456789"), 200);
  EXPECT_EQ(Parse(post_ + "Content-Length: 11\r\n\r\n"), 413);
  EXPECT_EQ(Parse(post_ + "Transfer-Encoding: chunked\r\n\r\n6\r\n012345\r\n5\r\n01234\r\n"), 413);
}

TEST_F(HttpParserTest, HeadLimitIsExact) {
  const size_t free_bytes = 200 - (post_ + "X: \r\n\r\n").size();
  EXPECT_EQ(Parse(post_ + "X: " + std::string(free_bytes, 'x') + "\r\n\r\n"), 200);
  EXPECT_EQ(Parse(post_ + "X: " + std::string(free_bytes + 1, 'x') + "\r\n\r\n"), 431);
  EXPECT_EQ(Parse("GET /" + std::string(300, 'x')), 431);
  EXPECT_EQ(Parse(post_ + "Transfer-Encoding: chunked\r\n\r\n1;" + std::string(300, 'x')), 431);
}

TEST_F(HttpParserTest, RefusesAmbiguousRequests) {
  EXPECT_EQ(Parse(post_ + "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n"), 400);
  EXPECT_EQ(Parse(post_ + "Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n"), 400);
  EXPECT_EQ(Parse(post_ + "Content-Length: 1\r\nContent-Length: 2\r\n\r\n"), 400);
  EXPECT_EQ(Parse(post_ + "Content-Length: -1\r\n\r\n"), 400);
  EXPECT_EQ(Parse(post_ + "Transfer-Encoding: gzip\r\n\r\n"), 501);
  EXPECT_EQ(Parse(post_ + "Host: other\r\n\r\n"), 400);
  EXPECT_EQ(Parse("GET / HTTP/1.1\r\n\r\n"), 400);
  EXPECT_EQ(Parse("GET / HTTP/1.0\r\n\r\n"), 200);
}

TEST(HttpTargetTest, SplitsBeforeItDecodes) {
  const client::Result<Target> target = ParseTarget("//topics/a.json/keys/x%2Fy+%25?key=a+b%26&&flag");
  ASSERT_TRUE(target.ok());
  EXPECT_THAT(target->segments, ElementsAre("topics", "a.json", "keys", "x/y+%"));
  EXPECT_EQ(FindField(target->parameters, "key"), "a b&");
  EXPECT_EQ(FindField(target->parameters, "flag"), "");
  for (const char* bad : {"/%", "/%4", "/%4g", "/?a=%-1", "topics"}) EXPECT_FALSE(ParseTarget(bad).ok()) << bad;
}

TEST(HttpErrorTest, JsonSurvivesAnyMessage) {
  EXPECT_EQ(JsonString("a\"\\\n\xC3\xA9"), "\"a\\\"\\\\\\n\xC3\xA9\"");
  EXPECT_EQ(JsonString("\xFF"), "\"\uFFFD\"");
}

}  // namespace
}  // namespace flotilla::gateway::web
