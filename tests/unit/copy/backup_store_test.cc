// The directory store, and the text of S3's protocol. No test here sends a request: tests/cluster/backup_s3_test.py does.
#include <gmock/gmock.h>

#include <filesystem>

#include "client/copy/backup/s3_protocol.h"
#include "tests/support/scratch_directory.h"

namespace flotilla::copy {
namespace {

TEST(BackupDirectory, FilesAreWrittenListedReadAndDeleted) {
  const ScratchDirectory directory;
  const auto store = NewDirectoryStore(directory / "new/place/");
  EXPECT_EQ(store->List("data/").error().code(), client::ErrorCode::kNotFound);
  ASSERT_TRUE(store->Put("data/a/1.data", Bytes::Static("abc")).ok());
  EXPECT_EQ(store->List("data/")->at(0).name, "data/a/1.data");
  EXPECT_TRUE(store->List("manifests/")->empty());
  EXPECT_EQ(store->Get("data/a/1.data", 3)->view(), "abc");
  EXPECT_EQ(store->Get("data/a/1.data", 2).error().reason(), "LIMIT_EXCEEDED");
  using std::filesystem::perms;
  EXPECT_EQ(std::filesystem::status(directory / "new/place").permissions() & perms::all, perms::owner_all);
  EXPECT_EQ(std::filesystem::status(directory / "new/place/data/a/1.data").permissions(), perms::owner_read | perms::owner_write);
  EXPECT_TRUE(store->Delete("data/a/1.data").ok());
  EXPECT_TRUE(store->Delete("data/a/1.data").ok());
  EXPECT_EQ(store->Get("data/a/1.data", 3).error().code(), client::ErrorCode::kNotFound);
}

TEST(BackupDirectory, NoNameLeavesTheStore) {
  const ScratchDirectory directory;
  const auto store = NewDirectoryStore(directory / "place");
  for (const char* name : {"../outside", "a/../../outside", "a//b", "a/", "", "a b", "A"}) {
    EXPECT_EQ(store->Put(name, Bytes::Static("x")).reason(), "INVALID_ARGUMENT") << name;
  }
  EXPECT_FALSE(CheckObjectName("/absolute").ok());
  EXPECT_TRUE(std::filesystem::is_empty(directory.path()));
}

S3Options ValidS3Options() {
  return {.bucket = "b", .prefix = "p/q", .region = "eu-west-1", .access_key_id = "id", .secret_access_key = "s"};
}

TEST(BackupS3, TheBucketIsInTheHostNameOnlyAtAwsAndWithoutADot) {
  S3Options options = ValidS3Options();
  EXPECT_EQ(S3BucketUrl(options), "https://b.s3.eu-west-1.amazonaws.com/");
  options.bucket = "b.c";
  EXPECT_EQ(S3BucketUrl(options), "https://s3.eu-west-1.amazonaws.com/b.c/");
  options.endpoint = "http://127.0.0.1:9000";
  EXPECT_EQ(S3BucketUrl(options), "http://127.0.0.1:9000/b.c/");
}

TEST(BackupS3, InvalidOptionsAreRefused) {
  EXPECT_TRUE(CheckS3Options(ValidS3Options()).ok());
  const std::pair<std::string S3Options::*, const char*> cases[] = {{&S3Options::bucket, ""},
                                                                    {&S3Options::prefix, "a b"},
                                                                    {&S3Options::prefix, "a/../b"},
                                                                    {&S3Options::endpoint, "host"},
                                                                    {&S3Options::endpoint, "http://u@h"},
                                                                    {&S3Options::endpoint, "http://h//"},
                                                                    {&S3Options::endpoint, "http://h/."},
                                                                    {&S3Options::region, "a/b"},
                                                                    {&S3Options::secret_access_key, ""},
                                                                    {&S3Options::session_token, "a\nb"}};
  for (const auto& [field, value] : cases) {
    S3Options options = ValidS3Options();
    options.*field = value;
    EXPECT_EQ(CheckS3Options(options).reason(), "INVALID_ARGUMENT") << value;
  }
}

TEST(BackupS3, TheListQueryIsSortedAndEncoded) {
  EXPECT_EQ(S3ListQuery("p/data/", "1+a/b="), "?continuation-token=1%2Ba%2Fb%3D&list-type=2&prefix=p%2Fdata%2F");
}

// The request, the credentials and the signature are those of the example "Get Bucket (List Objects)" in S3's API reference.
TEST(BackupS3, TheSignatureIsThatOfTheApiReference) {
  const S3Options options{
      .region = "us-east-1", .access_key_id = "AKIAIOSFODNN7EXAMPLE", .secret_access_key = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"};
  const S3Message list{.method = "GET", .url = "https://examplebucket.s3.amazonaws.com/?max-keys=2&prefix=J", .time_ms = 1'369'353'600'000};
  EXPECT_THAT(S3SignedHeaders(options, list),
              testing::ElementsAre("host: examplebucket.s3.amazonaws.com",
                                   "x-amz-content-sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
                                   "x-amz-date: 20130524T000000Z",
                                   "authorization: AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, "
                                   "SignedHeaders=host;x-amz-content-sha256;x-amz-date, "
                                   "Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"));
}

TEST(BackupS3, APageIsParsedAndAnIncompleteOneIsRefused) {
  const std::string head =
      "<ListBucketResult xmlns=\"x\"><IsTruncated>true</IsTruncated><Contents><Key>p/a</Key>"
      "<LastModified>1970-01-02T00:00:00.000Z</LastModified><Size>12</Size></Contents>";
  const Result<S3Page> page = ParseS3Page(head + "<NextContinuationToken>a&amp;b&#43;</NextContinuationToken></ListBucketResult>");
  EXPECT_EQ(page->continuation_token, "a&b+");
  EXPECT_EQ(page->objects.at(0).name, "p/a");
  EXPECT_EQ(page->objects.at(0).size_bytes, 12U);
  EXPECT_EQ(page->objects.at(0).modified_time_ms, 86'400'000);
  EXPECT_FALSE(ParseS3Page(head).ok());
  EXPECT_FALSE(ParseS3Page(head + "</ListBucketResult>").ok());
}

TEST(BackupS3, OnlyTransientErrorsAreRetried) {
  EXPECT_EQ(S3ResponseError(503, "<Error><Code>SlowDown</Code></Error>").retry(), client::Retry::kSafe);
  EXPECT_EQ(S3ResponseError(400, "<Error><Code>RequestTimeout</Code></Error>").retry(), client::Retry::kSafe);
  EXPECT_EQ(S3ResponseError(403, "<Error><Code>AccessDenied</Code></Error>").retry(), client::Retry::kNever);
  EXPECT_THAT(S3ResponseError(301, "").ToString(), testing::HasSubstr("AWS_REGION"));
}

}  // namespace
}  // namespace flotilla::copy
