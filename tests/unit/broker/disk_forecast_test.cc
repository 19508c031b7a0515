#include "server/broker/calls/disk_forecast.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/broker/calls/health.h"
#include "server/broker/replicas/log_sizes.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::broker {
namespace {

using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;

constexpr uint64_t kGiB = uint64_t{1} << 30;

class DiskForecastTest : public testing::Test {
 protected:
  DiskForecastTest() {
    scene_.Found({.nodes = 3});
    scene_.Create("orders", {.partitions = 1});
    scene_.Create("logs", {.partitions = 1});
    for (uint64_t node : {1, 2, 3}) {
      reports_[NodeId{node}].disk_total_bytes = 100 * kGiB;
      reports_[NodeId{node}].disk_free_bytes = 50 * kGiB;
    }
  }
  GroupId group(const std::string& topic) const { return scene_.partition(topic, 0).group; }
  std::vector<DiskForecast> Forecast() const { return ForecastDisks(scene_.image(), reports_, growth_); }

  metadata::Scene scene_;
  std::map<NodeId, metadata::NodeReport> reports_;
  std::map<GroupId, metadata::GroupGrowth> growth_;
};

TEST_F(DiskForecastTest, ADiskFullWithinAWeekIsReportedWithItsTopicsAndAFix) {
  growth_[group("orders")] = {.bytes_per_day = 10 * kGiB};
  growth_[group("logs")] = {.bytes_per_day = kGiB};
  reports_[NodeId{2}].disk_free_bytes = 21 * kGiB;
  reports_[NodeId{1}].disk_free_bytes = reports_[NodeId{3}].disk_free_bytes = 90 * kGiB;
  const std::vector<DiskForecast> forecasts = Forecast();
  ASSERT_THAT(forecasts, SizeIs(1));
  EXPECT_EQ(forecasts[0].node, NodeId{2});
  EXPECT_THAT(TextOf(forecasts[0], scene_.image()),
              testing::AllOf(HasSubstr("full in 45 h"), HasSubstr("orders (10 GiB a day), logs (1024 MiB a day)"),
                             HasSubstr("flotilla topic alter orders --retention 7d")));
  const LeaderTable leaders;
  const HealthView view{
      .image = scene_.image(), .leaders = leaders, .controller = NodeId{1}, .reports = {}, .groups = {}, .forecasts = forecasts};
  const v1::GetHealthResponse health = JudgeHealth(view);
  const auto warned = std::find_if(health.problems().begin(), health.problems().end(),
                                   [](const v1::HealthProblem& problem) { return problem.kind() == "DISK_FILLS_UP"; });
  ASSERT_NE(warned, health.problems().end());
  EXPECT_EQ(warned->severity(), v1::HEALTH_STATUS_WARNING);
}

TEST_F(DiskForecastTest, DataThatRetentionDeletesIsNotGrowth) {
  growth_[group("orders")] = {.bytes_per_day = 10 * kGiB, .expiring_bytes = 69 * kGiB};
  EXPECT_THAT(Forecast(), IsEmpty());
}

TEST_F(DiskForecastTest, TheSuggestedCommandIsValidForACompactedTopic) {
  scene_.Create("prices", {.partitions = 1, .configs = {{"cleanup", "compact"}}});
  growth_[group("prices")] = {.bytes_per_day = 10 * kGiB};
  EXPECT_THAT(TextOf(Forecast().at(0), scene_.image()), HasSubstr("topic alter prices --set cleanup=delete,compact --retention 7d"));
}

TEST(GrowthRateTest, ACompactedTopicGrowsOnlyByNewKeys) {
  GrowthRate overwritten;
  GrowthRate growing;
  for (uint64_t i = 0; i < uint64_t{24} * 360; ++i) {
    overwritten.SampleCompacted(kGiB + i % 100 * 10'000'000, std::chrono::seconds(10));
    growing.SampleCompacted(kGiB + i * 10'000'000, std::chrono::seconds(10));
  }
  EXPECT_LT(overwritten.bytes_per_day(), 10e6);
  EXPECT_NEAR(static_cast<double>(growing.bytes_per_day()), 86.4e9, 2e9);
}

TEST(GrowthRateTest, ABurstIsSpreadOverHoursAndWhatWasThereBeforeDoesNotCount) {
  GrowthRate pace;
  pace.Sample(1000 * kGiB, std::chrono::seconds(10));
  EXPECT_EQ(pace.bytes_per_day(), 0u);
  pace.Sample(1001 * kGiB, std::chrono::seconds(10));
  EXPECT_NEAR(static_cast<double>(pace.bytes_per_day()), 8.0 * kGiB, 0.1 * kGiB);
  uint64_t applied = 0;
  GrowthRate steady;
  for (int i = 0; i < 12 * 360; ++i) steady.Sample(applied += 10'000, std::chrono::seconds(10));
  EXPECT_NEAR(static_cast<double>(steady.bytes_per_day()), 86.4e6, 2e6);
}

}  // namespace
}  // namespace flotilla::broker
