#include "server/coordinator/queues/dead_letter.h"

#include <gtest/gtest.h>

#include <string>

#include "server/errors/refusal.h"
#include "storage/base/random.h"

namespace flotilla::queues {
namespace {

constexpr size_t kAnyLetterBytes = 1 << 20;

DeadLetter LetterWithValue(const std::string& value) {
  DeadLetter letter;
  letter.queue = "mailer";
  letter.topic = "mails";
  letter.partition = 2;
  letter.offset = Offset{70};
  letter.attempts = 5;
  letter.error = "no such mailbox";
  letter.record.set_value(value);
  return letter;
}

std::string IncompressibleText(size_t bytes) {
  Random random(1);
  std::string text(bytes, '\0');
  for (char& byte : text) byte = static_cast<char>(random.Next());
  return text;
}

std::string HeadersText(const v1::Record& record) {
  std::string text;
  for (const v1::Header& header : record.headers()) text += header.key() + "=" + header.value() + " ";
  return text;
}

std::string OriginalRecordOf(const v1::Record& encoded) {
  return DecodeDeadLetter(encoded.SerializeAsString()).value().record.SerializeAsString();
}

TEST(DeadLetterTest, ALetterIsTheRecordWithItsOriginAsHeaders) {
  DeadLetter letter = LetterWithValue("hello");
  letter.dead_letter_topic = "failed";
  letter.record.set_key("alice");
  letter.record.set_timestamp_ms(12);
  letter.record.add_headers()->set_key("trace");
  const v1::Record encoded = *EncodeDeadLetter(letter, kAnyLetterBytes);
  EXPECT_EQ(encoded.key(), "alice");
  EXPECT_EQ(encoded.value(), "hello");
  EXPECT_EQ(HeadersText(encoded),
            "trace= flotilla-dead-letter-topic=failed flotilla-queue=mailer flotilla-topic=mails flotilla-partition=2 flotilla-offset=70 "
            "flotilla-attempts=5 flotilla-error=no such mailbox ");
  const DeadLetter decoded = DecodeDeadLetter(encoded.SerializeAsString()).value();
  EXPECT_EQ(EncodeDeadLetter(decoded, kAnyLetterBytes)->SerializeAsString(), encoded.SerializeAsString());
  EXPECT_EQ(decoded.record.SerializeAsString(), letter.record.SerializeAsString());
}

TEST(DeadLetterTest, ATombstoneKeepsHavingNoValue) {
  DeadLetter letter = LetterWithValue("");
  letter.record.clear_value();
  letter.record.set_key("");
  const v1::Record encoded = *EncodeDeadLetter(letter, kAnyLetterBytes);
  EXPECT_TRUE(encoded.has_key());
  EXPECT_FALSE(encoded.has_value());
  EXPECT_EQ(OriginalRecordOf(encoded), letter.record.SerializeAsString());
}

TEST(DeadLetterTest, ALetterOfALetterKeepsTheInnerHeaders) {
  for (const size_t bytes_max : {kAnyLetterBytes, size_t{1000}}) {
    DeadLetter outer = LetterWithValue("");
    outer.queue = "audit";
    outer.record = *EncodeDeadLetter(LetterWithValue(std::string(5000, 'v')), bytes_max);
    const v1::Record encoded = *EncodeDeadLetter(outer, kAnyLetterBytes);
    EXPECT_EQ(DecodeDeadLetter(encoded.SerializeAsString()).value().queue, "audit");
    EXPECT_EQ(OriginalRecordOf(encoded), outer.record.SerializeAsString());
  }
}

TEST(DeadLetterTest, ALetterOfAnOlderVersionDoesNotNameItsTopic) {
  DeadLetter letter = LetterWithValue("v");
  letter.record.add_headers()->set_key("trace");
  v1::Record older = *EncodeDeadLetter(letter, kAnyLetterBytes);
  older.mutable_headers()->DeleteSubrange(1, 1);
  EXPECT_EQ(OriginalRecordOf(older), letter.record.SerializeAsString());
}

TEST(DeadLetterTest, ARecordIsWrappedFrom994Headers) {
  DeadLetter letter = LetterWithValue("v");
  for (int i = 0; i < 993; ++i) letter.record.add_headers()->set_key("h");
  EXPECT_EQ(EncodeDeadLetter(letter, kAnyLetterBytes)->headers_size(), 1000);
  letter.record.add_headers()->set_key("h");
  const v1::Record wrapped = *EncodeDeadLetter(letter, kAnyLetterBytes);
  EXPECT_TRUE(HeadersText(wrapped).ends_with("flotilla-error=no such mailbox flotilla-wrapped=zstd "));
  EXPECT_EQ(OriginalRecordOf(wrapped), letter.record.SerializeAsString());
}

TEST(DeadLetterTest, ARecordOfTheLargestSizeIsWrapped) {
  constexpr size_t kLargest = size_t{32} << 20;
  const DeadLetter letter = LetterWithValue(std::string(kLargest - 5, 'v'));
  ASSERT_EQ(letter.record.ByteSizeLong(), kLargest);
  EXPECT_TRUE(OriginalRecordOf(*EncodeDeadLetter(letter, kLargest)) == letter.record.SerializeAsString());
}

TEST(DeadLetterTest, ALetterLosesItsErrorBeforeItIsRefused) {
  DeadLetter letter = LetterWithValue(IncompressibleText(2000));
  letter.error = std::string(1000, 'e');
  const v1::Record plain = *EncodeDeadLetter(letter, 2500);
  EXPECT_TRUE(HeadersText(plain).ends_with("flotilla-error= "));
  EXPECT_EQ(OriginalRecordOf(plain), letter.record.SerializeAsString());
  for (int i = 0; i < 1000; ++i) letter.record.add_headers()->set_key("h");
  const v1::Record wrapped = *EncodeDeadLetter(letter, 2500);
  EXPECT_TRUE(HeadersText(wrapped).ends_with("flotilla-error= flotilla-wrapped=zstd "));
  EXPECT_EQ(OriginalRecordOf(wrapped), letter.record.SerializeAsString());
  EXPECT_EQ(RefusalOf(EncodeDeadLetter(letter, 2000).status()), Refusal::kRecordTooLarge);
}

TEST(DeadLetterTest, AWrappedRecordWithTooManyHeadersIsNoLetter) {
  DeadLetter forged = LetterWithValue("v");
  for (int i = 0; i < 5000; ++i) forged.record.add_headers();
  EXPECT_FALSE(DecodeDeadLetter(EncodeDeadLetter(forged, kAnyLetterBytes)->SerializeAsString()));
}

TEST(DeadLetterTest, OtherRecordsAreNoLetters) {
  EXPECT_FALSE(DecodeDeadLetter(""));
  EXPECT_FALSE(DecodeDeadLetter("\xff"));
  v1::Record bad_offset = *EncodeDeadLetter(LetterWithValue("v"), kAnyLetterBytes);
  bad_offset.mutable_headers(3)->set_value("7x");
  EXPECT_FALSE(DecodeDeadLetter(bad_offset.SerializeAsString()));
  v1::Record cut_frame = *EncodeDeadLetter(LetterWithValue(std::string(5000, 'v')), 1000);
  cut_frame.mutable_value()->pop_back();
  EXPECT_FALSE(DecodeDeadLetter(cut_frame.SerializeAsString()));
}

}  // namespace
}  // namespace flotilla::queues
