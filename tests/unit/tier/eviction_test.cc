// What is verified before an eviction, and what happens to a damaged object.
#include <gmock/gmock.h>

#include "server/partition/tiering/tier_jobs.h"
#include "tests/unit/tier/uploaded_log.h"

namespace flotilla::tier {
namespace {

class EvictionTest : public testing::Test {
 protected:
  // Their records stay local. Three objects make a group.
  void Upload(int count, size_t batches = 2) {
    for (int i = 0; i < count; ++i) {
      uploaded_.push_back(log_.Build(batches));
      CHECK(log_.objects.Upload(uploaded_.back()).ok());
      log_.manifest.Apply(log_.manifest.ChangeForUpload(uploaded_.back().reference));
    }
  }
  std::string NameOf(size_t object) const { return kTestFolder + FileName(uploaded_.at(object).reference.object); }
  void FlipBitInLastRecord(size_t object) {
    std::string content(uploaded_.at(object).content.view());
    content.at(uploaded_.at(object).reference.footer_position - 1) ^= 1;
    CHECK(bucket_.Put(NameOf(object), Bytes(std::move(content))).ok());
  }
  void Lose(size_t object) { CHECK(bucket_.Delete(NameOf(object)).ok()); }

  // Runs one job, and applies its outcome. Returns the damage that it has found.
  Status Evict(uint64_t before = UINT64_MAX) {
    Manifest& manifest = log_.manifest;
    const partition::EvictionJob job{.objects = log_.objects,
                                     .manifest = manifest,
                                     .local_start = std::max(log_start_, manifest.local_start().offset),
                                     .rule = {.end = Offset{before}}};
    FLOTILLA_ASSIGN_OR_RETURN(const partition::EvictionJob::Outcome outcome, job());
    if (outcome.verified_end) manifest.Evict(*outcome.verified_end);
    if (!outcome.rewind) return {};
    manifest.Apply(outcome.rewind->change);
    return outcome.rewind->damage;
  }
  uint64_t LocalStart() const { return log_.manifest.local_start().offset.value(); }
  uint64_t UploadedEnd() const { return log_.manifest.uploaded_end().offset.value(); }

  MemoryBucket bucket_;
  UploadedLog log_{bucket_};
  std::vector<BuiltObject> uploaded_;
  Offset log_start_;
};

TEST_F(EvictionTest, AnObjectWithAFlippedBitStaysLocalUntilItIsUploadedAgain) {
  Upload(4);
  FlipBitInLastRecord(1);
  EXPECT_TRUE(Evict().ok());
  EXPECT_EQ(LocalStart(), 2U);
  EXPECT_THAT(Evict().ToString(), testing::HasSubstr(NameOf(1)));
  EXPECT_EQ(LocalStart(), 2U);
  EXPECT_EQ(UploadedEnd(), 2U);
  Upload(3);
  EXPECT_TRUE(Evict().ok());
  EXPECT_EQ(LocalStart(), 8U);
}

TEST_F(EvictionTest, ALargeObjectIsVerifiedToItsEnd) {
  Upload(1, 10'000);
  FlipBitInLastRecord(0);
  EXPECT_EQ(Evict().reason(), Reason::kObjectDamaged);
  EXPECT_EQ(LocalStart(), 0U);
}

TEST_F(EvictionTest, ALocalGroupWhoseListIsLostIsUploadedAgain) {
  Upload(6);
  EXPECT_TRUE(Evict(6).ok());
  Lose(5);
  EXPECT_THAT(Evict().ToString(), testing::HasSubstr(NameOf(5)));
  EXPECT_EQ(LocalStart(), 6U);
  EXPECT_EQ(UploadedEnd(), 6U);
}

TEST_F(EvictionTest, APartlyEvictedGroupWhoseListIsLostStaysInTheManifestUntilItsEvictedRecordsAreTrimmed) {
  Upload(3);
  EXPECT_TRUE(Evict(2).ok());
  Lose(2);
  EXPECT_THAT(Evict().ToString(), testing::HasSubstr(NameOf(2)));
  EXPECT_EQ(LocalStart(), 2U);
  EXPECT_EQ(UploadedEnd(), 6U);
  log_start_ = Offset{3};
  EXPECT_EQ(Evict().reason(), Reason::kObjectDamaged);
  EXPECT_EQ(UploadedEnd(), 2U);
}

TEST_F(EvictionTest, AStoreWithoutTheMarkerChangesNothing) {
  Upload(1);
  Lose(0);
  ASSERT_TRUE(bucket_.Delete("cluster/marker").ok());
  EXPECT_EQ(Evict().reason(), Reason::kStoreUnavailable);
  EXPECT_EQ(LocalStart(), 0U);
  EXPECT_EQ(UploadedEnd(), 2U);
}

}  // namespace
}  // namespace flotilla::tier
