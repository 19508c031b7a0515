// The format of objects, the manifest, and what a listing shows.
#include <gmock/gmock.h>

#include <array>
#include <sstream>

#include "storage/tier/stored_log.h"
#include "tests/unit/tier/uploaded_log.h"

namespace flotilla::tier {
namespace {

class TierObjectsTest : public testing::Test {
 protected:
  std::vector<uint64_t> ListedEnds() {
    std::vector<uint64_t> ends;
    const auto listed = bucket_.List(kTestFolder, objects::kAllObjects);
    for (const objects::ObjectInfo& info : *listed) {
      if (const auto id = ParseFileName(info.name.substr(std::string_view(kTestFolder).size()))) ends.push_back(id->end.value());
    }
    return ends;
  }

  MemoryBucket bucket_;
  UploadedLog log_{bucket_};
};

TEST_F(TierObjectsTest, EveryChangedByteAndEveryTruncationIsDamage) {
  log_.Upload(1);
  log_.Upload(1);
  const BuiltObject object = log_.Build(2);  // its footer has a group
  const auto read = [&](std::string content) {
    CHECK(bucket_.Put(kTestFolder + FileName(object.reference.object), Bytes(std::move(content))).ok());
    return log_.objects.Verify(object.reference);
  };
  const std::string good(object.content.view());
  ASSERT_TRUE(read(good).ok());
  for (size_t at = 0; at < good.size(); ++at) {
    std::string changed = good;
    changed[at] ^= 1;
    ASSERT_EQ(read(changed).reason(), Reason::kObjectDamaged) << at;
    ASSERT_EQ(read(good.substr(0, at)).reason(), Reason::kObjectDamaged) << at;
  }
}

// The tier cache counts the memory of the entries, and no spare capacity.
TEST_F(TierObjectsTest, DecodedBlocksHaveNoSpareCapacity) {
  const BuiltObject object = log_.Build(5);
  ASSERT_TRUE(log_.objects.Upload(object).ok());
  const Result<Footer> footer = log_.objects.ReadFooter(object.reference);
  ASSERT_TRUE(footer.ok());
  const auto entries = log_.objects.ReadBlocks(footer->object, footer->blocks);
  ASSERT_TRUE(entries.ok());
  EXPECT_EQ(entries->capacity(), 5U);
}

TEST_F(TierObjectsTest, AMissingObjectIsDamageOnlyInAStoreWithTheMarker) {
  const Reference never_uploaded = log_.Build(1).reference;
  EXPECT_EQ(log_.objects.ReadFooter(never_uploaded).status().reason(), Reason::kObjectDamaged);
  ASSERT_TRUE(bucket_.Delete("cluster/marker").ok());
  EXPECT_EQ(log_.objects.ReadFooter(never_uploaded).status().reason(), Reason::kStoreUnavailable);
}

TEST_F(TierObjectsTest, TheManifestFoldsAndStillLeadsToEveryObject) {
  for (int i = 0; i < 80; ++i) log_.Upload(1);
  EXPECT_EQ(log_.manifest.references().size(), 8U);  // 2222 in base 3
  log_.Upload(1);
  ASSERT_EQ(log_.manifest.references().size(), 1U);
  for (uint64_t offset = 0; offset < 81; ++offset) {
    const auto path = log_.objects.PathTo(log_.manifest.references(), Offset{offset});
    EXPECT_EQ(FirstEndingAfter(path->back(), Offset{offset})->object.first, Offset{offset});
  }
  std::string encoded;
  log_.manifest.EncodeTo(&encoded);
  ByteReader in(encoded);
  EXPECT_TRUE(*Manifest::Decode(&in) == log_.manifest);
}

TEST(TierManifestTest, ThreeLevelsAreUnder35KiB) {
  References references;
  for (uint64_t i = 0; i < uint64_t{3} * 127; ++i) references.emplace_back().extent.end = Offset{i + 1};
  Manifest manifest;
  manifest.Apply({.expected_end = {}, .from = {}, .references = references, .end = {.offset = Offset{references.size()}}});
  ASSERT_EQ(manifest.references().size(), references.size());
  std::string encoded;
  manifest.EncodeTo(&encoded);
  EXPECT_LT(encoded.size(), 35 * 1024U);
}

TEST_F(TierObjectsTest, AChangeForAnotherEndAndAnEvictionBeyondTheUploadsAreIgnored) {
  const ManifestChange stale = log_.manifest.ChangeForUpload(log_.Build(5).reference);
  log_.Upload(3);
  const Manifest before = log_.manifest;
  log_.manifest.Apply(stale);
  log_.manifest.Evict({.offset = Offset{5}});
  log_.manifest.Evict({.offset = Offset{1}});
  EXPECT_TRUE(log_.manifest == before);
}

TEST_F(TierObjectsTest, OnlyObjectsBeforeTheLogStartAndOfNoLaterTermAreDeleted) {
  log_.Upload(2, Term{1});
  log_.Upload(2, Term{3});
  log_.Upload(2, Term{1});
  EXPECT_TRUE(*log_.objects.DeleteBefore(Offset{5}, Term{2}));
  EXPECT_THAT(ListedEnds(), testing::ElementsAre(4, 6));
  EXPECT_TRUE(bucket_.Get(kTestFolder + StartFileName(Offset{5}), 1).ok());
}

// "FIRST-END@TERM" for each piece, and "FIRST-END lost".
std::string Assembled(const std::vector<std::array<uint64_t, 3>>& listed, uint64_t log_start = 0) {
  std::vector<StoredObject> objects;
  objects.reserve(listed.size());
  for (const auto& [first, end, term] : listed) objects.push_back({.id = {.first = Offset{first}, .end = Offset{end}, .term = Term{term}}});
  const StoredLog log = AssembleLog(objects, Offset{log_start});
  std::ostringstream text;
  for (const LogPiece& piece : log.pieces) text << piece.first << '-' << piece.end << '@' << piece.object.id.term << ' ';
  for (const OffsetRange& lost : log.lost) text << lost.first << '-' << lost.end << " lost ";
  return text.str();
}

TEST(StoredLogTest, ItTakesTheHighestTermAndNeverALowerOneAfterwards) {
  EXPECT_EQ(Assembled({{10, 20, 1}, {0, 10, 1}}, 5), "5-10@1 10-20@1 ");
  EXPECT_EQ(Assembled({{0, 10, 1}, {10, 30, 1}, {10, 20, 2}, {30, 40, 1}}), "0-10@1 10-20@2 ");
  EXPECT_EQ(Assembled({{0, 30, 1}, {10, 20, 2}}), "0-10@1 10-20@2 ");
  EXPECT_EQ(Assembled({{5, 10, 1}, {20, 30, 1}}), "5-10@1 20-30@1 0-5 lost 10-20 lost ");
  EXPECT_EQ(Assembled({{0, 10, 1}, {20, 30, 1}}, 20), "20-30@1 ");
}

TEST(StoredLogTest, TheLaterUploadOfTheSameRecordsWins) {
  const StoredObject damaged{.id = {.first = Offset{0}, .end = Offset{10}, .term = Term{1}, .random = 9}, .modified_time_ms = 1000};
  const StoredObject replacement{.id = {.first = Offset{0}, .end = Offset{10}, .term = Term{1}, .random = 1}, .modified_time_ms = 3000};
  EXPECT_TRUE(AssembleLog({damaged, replacement}, Offset{}).pieces.at(0).object.id == replacement.id);
}

}  // namespace
}  // namespace flotilla::tier
