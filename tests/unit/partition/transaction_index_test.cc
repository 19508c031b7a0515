// The transaction index by itself, and the stored formats of transactions.
#include "server/partition/transactions/transaction_index.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/partition/partition_machine.h"
#include "server/partition/transactions/transaction_marker.h"
#include "storage/base/random.h"

namespace flotilla::partition {
namespace {

using testing::ElementsAre;
using testing::Field;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;

class TransactionIndexTest : public testing::Test {
 protected:
  // A batch of one record at the next offset.
  void Append(uint64_t id, uint64_t producer_id = 0) {
    index_.ApplyBatch({.id = TransactionId{id}, .first_offset = end_, .append_timestamp_ms = 1000, .producer_id = producer_id});
    ++end_;
  }
  void Commit(uint64_t id) { index_.ApplyMarker({TransactionId{id}, TransactionOutcome::kCommitted}, end_); }
  void Abort(uint64_t id) { index_.ApplyMarker({TransactionId{id}, TransactionOutcome::kAborted}, end_); }
  bool IsAborted(uint64_t id, uint64_t offset) const { return index_.IsAborted(TransactionId{id}, Offset{offset}); }
  Bytes EncodedCheckpoint() const {
    return EncodeCheckpoint(
        {.applied = LogIndex{9}, .end_offset = end_, .log_start = Offset{}, .producers = ProducerState(), .transactions = index_});
  }

  TransactionIndex index_;
  Offset end_;
};

TEST_F(TransactionIndexTest, ATransactionIsOpenFromItsFirstBatchToItsMarker) {
  Append(9);
  Append(3);
  Append(9);
  EXPECT_THAT(index_.Open(),
              ElementsAre(Field(&OpenTransaction::first_offset, Offset{0}), Field(&OpenTransaction::first_offset, Offset{1})));
  Commit(9);
  EXPECT_EQ(index_.OldestOpen()->id, TransactionId{3});
  Commit(3);
  EXPECT_EQ(index_.OldestOpen(), std::nullopt);
  EXPECT_TRUE(index_.AbortedIn(Offset{0}, end_).empty());
}

TEST_F(TransactionIndexTest, AMarkerOfATransactionThatIsNotOpenChangesNothing) {
  Abort(1);
  EXPECT_FALSE(index_.used());
  Append(1);
  Commit(1);
  Abort(1);
  EXPECT_FALSE(IsAborted(1, 0));
}

TEST_F(TransactionIndexTest, ADelayedBatchReopensItsTransactionWithARangeOfItsOwn) {
  Append(1);
  Abort(1);
  Append(1);
  Commit(1);
  Append(1);
  Abort(1);
  EXPECT_TRUE(IsAborted(1, 0));
  EXPECT_FALSE(IsAborted(1, 1));
  EXPECT_TRUE(IsAborted(1, 2));
}

TEST_F(TransactionIndexTest, EveryWindowAgreesWithTheOutcomeOfEachBatch) {
  Random random(7);
  std::vector<uint64_t> ids;
  std::vector<bool> aborted;
  std::map<uint64_t, std::vector<size_t>> open;
  while (ids.size() < 300) {
    const uint64_t id = 1 + random.Next() % 6;
    const uint64_t action = random.Next() % 4;
    if (action >= 2) {
      open[id].push_back(ids.size());
      ids.push_back(id);
      aborted.push_back(false);
      Append(id);
      continue;
    }
    index_.ApplyMarker({TransactionId{id}, action == 0 ? TransactionOutcome::kAborted : TransactionOutcome::kCommitted}, end_);
    for (const size_t offset : std::exchange(open[id], {})) aborted[offset] = action == 0;
  }
  std::vector<storage::StateWrite> one_for_each_aborted_range;
  index_.WriteRows(&one_for_each_aborted_range);
  ASSERT_GT(one_for_each_aborted_range.size(), 10u);
  for (uint64_t first = 0; first + 5 <= ids.size(); ++first) {
    ASSERT_EQ(IsAborted(ids[first], first), aborted[first]) << first;
    const AbortedTransactions window = index_.AbortedIn(Offset{first}, Offset{first + 5});
    for (uint64_t offset = first; offset < first + 5; ++offset) {
      ASSERT_EQ(window.Contains(TransactionId{ids[offset]}, Offset{offset}), aborted[offset]) << offset << " from " << first;
    }
  }
}

TEST_F(TransactionIndexTest, ARangeIsDroppedOnlyWhenAllOfItIsPassed) {
  Append(1);
  Append(1);
  Abort(1);
  std::vector<storage::StateWrite> puts;
  index_.WriteRows(&puts);
  ASSERT_THAT(puts, SizeIs(1));
  index_.DropAbortedBefore(Offset{1});
  EXPECT_TRUE(IsAborted(1, 1));
  index_.DropAbortedBefore(Offset{2});
  EXPECT_TRUE(index_.AbortedIn(Offset{0}, end_).empty());

  std::vector<storage::StateWrite> deletes;
  index_.WriteRows(&deletes);
  EXPECT_THAT(deletes, IsEmpty());
  index_.DeleteDroppedRows(&deletes);
  ASSERT_THAT(deletes, ElementsAre(Field(&storage::StateWrite::kind, storage::StateWrite::Kind::kDelete)));
  EXPECT_EQ(deletes.front().key, puts.front().key);
}

TEST_F(TransactionIndexTest, ACheckpointChangesItsFormatOnlyAfterATransaction) {
  const std::string plain(EncodedCheckpoint().view());
  EXPECT_EQ(plain.front(), 1);
  index_.MarkUsed();
  EXPECT_EQ(EncodedCheckpoint().view(), std::string("T\0\0\0\0", 5) + plain);
}

TEST_F(TransactionIndexTest, ACheckpointHasTheOpenTransactions) {
  Append(9, 77);
  Append(3);
  const Bytes bytes = EncodedCheckpoint();
  const Result<Checkpoint> decoded = DecodeCheckpoint(bytes.view(), {});
  ASSERT_TRUE(decoded.ok()) << decoded.status();
  EXPECT_EQ(decoded->transactions.Open(), index_.Open());
  EXPECT_THAT(decoded->transactions.producers(), ElementsAre(77u));
  for (size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(DecodeCheckpoint(bytes.view().substr(0, size), {}).ok()) << size;
}

TEST(TransactionMarkerTest, MarkersAreATagAndNineBytesEach) {
  const std::vector<TransactionMarker> markers = {{TransactionId{5}, TransactionOutcome::kCommitted},
                                                  {TransactionId{6}, TransactionOutcome::kAborted}};
  const Bytes payload = EncodeMarkers(markers);
  EXPECT_EQ(payload.view(), std::string("\4\5\0\0\0\0\0\0\0\1\6\0\0\0\0\0\0\0\2", 19));
  EXPECT_EQ(*DecodeMarkers(payload.view()), markers);
}

TEST(TransactionMarkerTest, MalformedMarkersAreRejected) {
  using namespace std::string_view_literals;
  const auto error = [](std::string_view bytes) { return DecodeMarkers(bytes).status().ToString(); };
  EXPECT_THAT(error("\4"sv), HasSubstr("0 transaction markers"));
  EXPECT_THAT(error("\4\5\0"sv), HasSubstr("3 bytes"));
  EXPECT_THAT(error("\4\0\0\0\0\0\0\0\0\1"sv), HasSubstr("no transaction id"));
  EXPECT_THAT(error("\4\5\0\0\0\0\0\0\0\3"sv), HasSubstr("the outcome 3"));
}

TEST(TransactionalHeaderTest, ItHasVersionTwoAndEndsWithTheTransactionId) {
  const BatchHeader header{.producer = {}, .append_timestamp_ms = 1, .transaction = TransactionId{0x0102}};
  const Bytes payload = RecordBuffer::CopyOf("abc").Seal(header);
  EXPECT_EQ(payload.view().substr(0, 4), std::string("\2\1\x08\0", 4));
  EXPECT_EQ(payload.view().substr(kBatchHeaderBytes), std::string("\2\1\0\0\0\0\0\0abc", 11));
  EXPECT_EQ(*DecodeBatchHeader(payload.view()), header);
  EXPECT_EQ(RecordsOf(payload).view(), "abc");

  std::string without_id(payload.view());
  without_id[40] = without_id[41] = 0;
  EXPECT_THAT(DecodeBatchHeader(without_id).status().ToString(), HasSubstr("without a transaction id"));
  std::string without_attribute(payload.view());
  without_attribute[2] = 0;
  EXPECT_THAT(DecodeBatchHeader(without_attribute).status().ToString(), HasSubstr("unknown attributes 0"));
}

}  // namespace
}  // namespace flotilla::partition
