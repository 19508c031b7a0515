#include "server/broker/calls/disk_forecast.h"

#include <algorithm>
#include <utility>

#include "server/metadata/compacted_topics.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::broker {
namespace {

constexpr int64_t kHourMillis = int64_t{60} * 60 * 1000;
constexpr int64_t kWeekMillis = kHourMillis * 24 * 7;
constexpr size_t kFillersMax = 3;
// Less than a megabyte an hour fills nothing.
constexpr int64_t kWorthTellingBytes = int64_t{7} * 24 << 20;

// What a disk gains in a week.
struct Week {
  int64_t bytes = 0;
  std::map<Uuid, int64_t> topics;
};

std::string HoursOrDays(int64_t ms) {
  const int64_t hours = std::max<int64_t>(1, ms / kHourMillis);
  return hours < 48 ? std::to_string(hours) + " h" : std::to_string(hours / 24) + " days";
}

std::string Size(uint64_t bytes) {
  return bytes >> 30 >= 10 ? std::to_string(bytes >> 30) + " GiB" : std::to_string(std::max<uint64_t>(bytes >> 20, 1)) + " MiB";
}

}  // namespace

std::vector<DiskForecast> ForecastDisks(const metadata::Image& image, const std::map<NodeId, metadata::NodeReport>& reports,
                                        const std::map<GroupId, metadata::GroupGrowth>& growth) {
  std::map<NodeId, Week> weeks;
  for (const auto& [group, grows] : growth) {
    const metadata::PartitionKey* key = image.groups.Find(group);
    if (key == nullptr) continue;
    const int64_t gain = static_cast<int64_t>(7 * grows.bytes_per_day) - static_cast<int64_t>(grows.expiring_bytes);
    for (const ReplicaId& replica : image.FindPartition(group)->replicas) {
      weeks[replica.node].bytes += gain;
      weeks[replica.node].topics[key->topic] += gain;
    }
  }
  std::vector<DiskForecast> forecasts;
  for (const auto& [node, week] : weeks) {
    const auto report = reports.find(node);
    if (report == reports.end() || report->second.disk_total_bytes == 0 || week.bytes < kWorthTellingBytes) continue;
    const double left = static_cast<double>(report->second.disk_free_bytes) / static_cast<double>(week.bytes);
    if (left >= 1) continue;
    DiskForecast& forecast =
        forecasts.emplace_back(DiskForecast{.node = node, .full_in_ms = static_cast<int64_t>(left * kWeekMillis), .fillers = {}});
    for (const auto& [topic, gain] : week.topics) {
      if (gain > 0) forecast.fillers.push_back({.topic = topic, .bytes_per_day = static_cast<uint64_t>(gain) / 7});
    }
    std::stable_sort(forecast.fillers.begin(), forecast.fillers.end(),
                     [](const auto& a, const auto& b) { return a.bytes_per_day > b.bytes_per_day; });
    if (forecast.fillers.size() > kFillersMax) forecast.fillers.resize(kFillersMax);
  }
  return forecasts;
}

std::string TextOf(const DiskForecast& forecast, const metadata::Image& image) {
  std::string topics;
  std::string first;
  for (const DiskForecast::Filler& filler : forecast.fillers) {
    const metadata::Topic* topic = image.FindTopic(filler.topic);
    if (topic == nullptr) continue;
    topics += (topics.empty() ? "" : ", ") + metadata::NameFor(*topic) + " (" + Size(filler.bytes_per_day) + " a day)";
    if (first.empty() && topic->topic_namespace == metadata::kDefaultNamespace) {
      first = topic->name + (metadata::IsCompacted(*topic) ? " --set cleanup=delete,compact" : "");
    }
  }
  return "node " + std::to_string(forecast.node.value()) + "'s disk is full in " + HoursOrDays(forecast.full_in_ms) +
         " at the growth rate of the last hours; it is filled by " + topics + "; set a retention limit: flotilla topic alter " +
         (first.empty() ? "TOPIC" : first) + " --retention 7d";
}

}  // namespace flotilla::broker
