#include "server/broker/tier/tier_service.h"

#include <algorithm>
#include <utility>

#include "server/feature_levels.h"
#include "server/metadata/config_schema.h"

namespace flotilla::broker {
namespace {

constexpr Duration kTierSurveyInterval = std::chrono::seconds(1);
// The append rate is an average over about so many surveys.
constexpr double kAppendRateSurveys = 20;
// A start, or a single failed request, is no reason to warn.
constexpr uint32_t kTierWarnAfterSeconds = 5;
constexpr Duration kReadFailureShownFor = std::chrono::seconds(30);

std::string RoughTime(double seconds) {
  if (seconds > 365.0 * 86400) return "a year or more";
  const auto whole = static_cast<int64_t>(seconds);
  if (whole < 120) return std::to_string(whole) + " s";
  if (whole < 7200) return std::to_string(whole / 60) + " min";
  return whole < int64_t{48} * 3600 ? std::to_string(whole / 3600) + " h" : std::to_string(whole / 86400) + " days";
}

}  // namespace

TierService::TierService(const MemberContext& member, const tier::Options& options, Surroundings around, Random random)
    : member_(member),
      around_(std::move(around)),
      store_(around_.store == nullptr ? nullptr : std::make_unique<Store>(member, options, around_, random)) {}

bool TierService::Enabled() const { return member_.image().feature_level() >= feature::kTieredStorage.level; }

void TierService::Tick() {
  if (!Enabled()) return;
  if (store_ != nullptr) {
    store_->remote.Tick();
    store_->marker.Tick();
  }
  if (member_.time.now() < survey_at_) return;
  survey_at_ = member_.time.In(kTierSurveyInterval);
  TakeSurvey();
  failing_seconds_ = Cause().empty() ? 0 : failing_seconds_ + 1;
  if (store_ == nullptr) return;
  store_->cleanup.Tick();
  // Early uploads and evictions begin before health warns about the disk.
  const auto warn_free_percent = static_cast<uint64_t>(100 - IntegerOf(metadata::EffectiveSetting(member_.image(), "disk_warn_percent")));
  const DiskSpace space = around_.disk_space();
  store_->remote.SetShortOfSpace(space.free_bytes < space.total_bytes / 200 * 3 * warn_free_percent);
}

void TierService::TakeSurvey() {
  Survey survey;
  member_.replicas.ForEachOpen([&](GroupId group, const partition::Partition& partition) {
    if (partition.config().tiering == nullptr) return;
    ++survey.replicas;
    survey.applied_bytes += partition.applied_bytes();
    if (member_.leaders.Of(group).node != member_.self) return;
    survey.stored_bytes += partition.manifest().BytesFrom(partition.log_start());
    survey.longest_wait = std::max(survey.longest_wait, partition.tiering().waiting_for());
    const Status problem = partition.tiering().problem();
    if (problem.ok()) return;
    ++survey.failing;
    // Damage is no transient error, so health reports it at once.
    if (problem.reason() == Reason::kObjectDamaged) failing_seconds_ = std::max(failing_seconds_, kTierWarnAfterSeconds);
    const std::string failure = "partition " + partition.config().tiering->topic.name + "/" +
                                std::to_string(member_.replicas.KeyOf(group).partition) + ": " + std::string(problem.message());
    if (survey.failure.empty() || failure < survey.failure) survey.failure = failure;
  });
  if (survey.replicas == survey_.replicas && survey.applied_bytes >= survey_.applied_bytes) {
    bytes_per_second_ += (static_cast<double>(survey.applied_bytes - survey_.applied_bytes) - bytes_per_second_) / kAppendRateSurveys;
  }
  survey_ = std::move(survey);
}

std::optional<std::string> TierService::StoreProblem() const {
  if (store_ == nullptr) return std::nullopt;
  return store_->marker.Problem();
}

std::string TierService::Cause() const {
  if (store_ == nullptr) return survey_.replicas == 0 ? "" : "it has replicas of tiered topics and no object store; set tier.location";
  if (const std::string problem = store_->marker.Problem(); !problem.empty()) return "it cannot use the object store: " + problem;
  if (const std::optional<tier::StoreRequest> stalled = store_->remote.store().Stalled()) {
    const std::chrono::duration<double> age = member_.time.clock().Now() - stalled->began;
    return "a request to the object store has been in flight for " + RoughTime(age.count()) + ": " + stalled->what;
  }
  if (survey_.failing != 0) return "tiering fails in " + std::to_string(survey_.failing) + " of its partitions; " + survey_.failure;
  const tier::ColdReads& reads = store_->remote.reads();
  if (!reads.failure().ok() && member_.time.clock().Now() - reads.failed_at() < kReadFailureShownFor) {
    return "reads from the object store fail: " + std::string(reads.failure().message());
  }
  const Status& cleanup = store_->cleanup.problem();
  return cleanup.ok() ? "" : "the objects of a purged topic cannot be deleted: " + std::string(cleanup.message());
}

std::string TierService::Outlook() const {
  std::string text;
  if (survey_.longest_wait > Duration::zero()) {
    text += "; records have been waiting for their upload for " + RoughTime(std::chrono::duration<double>(survey_.longest_wait).count());
  }
  const DiskSpace space = around_.disk_space();
  if (survey_.replicas == 0 || space.total_bytes == 0) return text;
  const uint64_t left = space.free_bytes - std::min(space.free_bytes, around_.disk_reserve_bytes);
  if (bytes_per_second_ < 1) return text + "; tiered topics are idle, and the disk has room for " + std::to_string(left >> 20) + " MiB";
  return text + "; without evictions the disk lasts about " + RoughTime(static_cast<double>(left) / bytes_per_second_);
}

std::optional<std::string> TierService::Warning() const {
  if (failing_seconds_ < kTierWarnAfterSeconds) return std::nullopt;
  const std::string cause = Cause();
  if (cause.empty()) return std::nullopt;
  return (store_ != nullptr && store_->marker.StoreIsEmpty() ? "TIER_STORE_EMPTY: " : "TIERING_FAILS: ") + cause + Outlook();
}

std::optional<TierCounters> TierService::counters() const {
  if (store_ == nullptr && survey_.replicas == 0) return std::nullopt;
  TierCounters counters;
  counters.stored_bytes = survey_.stored_bytes;
  counters.failing_partitions = survey_.failing;
  counters.longest_wait = survey_.longest_wait;
  if (store_ == nullptr) return counters;
  counters.store_usable = store_->marker.Problem().empty();
  counters.store = store_->remote.store().counters();
  counters.cache_bytes = store_->remote.reads().bytes();
  return counters;
}

}  // namespace flotilla::broker
