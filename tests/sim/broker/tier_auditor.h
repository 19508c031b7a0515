// Turns tiering on in every topic that allows it, pauses it now and then, takes the bucket down, damages objects before their eviction, and
// checks the rules of tiered storage.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "storage/tier/manifest.h"
#include "storage/tier/partition_objects.h"
#include "tests/sim/broker/producers.h"

namespace flotilla::sim::broker {

class TierAuditor final : public Client {
 public:
  explicit TierAuditor(World& world);
  void Start() override;
  void Stop() override;
  std::string Waiting() const override { return missing_; }
  bool CatchingUp() const override;

 private:
  struct State {
    tier::Manifest manifest;
    Offset log_start;
    bool operator==(const State&) const = default;
  };
  // What any replica of a partition has ever applied.
  struct Log {
    std::map<LogIndex, State> states;
    Offset stable_end;
    Offset checked_end;  // of the manifest's objects
    // By base offset: the checksum of each uploaded batch, and whether it is aborted.
    std::map<Offset, std::pair<uint32_t, bool>> uploaded;
    std::vector<tier::ObjectId> damaged;  // and neither evicted nor trimmed yet

    const State& newest() const { return states.rbegin()->second; }
  };

  std::string FolderOf(const metadata::Topic& topic, uint32_t partition) const;
  void Look();
  void Configure(const metadata::Topic& topic);
  void ObserveReplicas();
  void Observe(Log& log, const std::string& folder, const partition::Partition& replica);
  void OnPut(const std::string& name, const Bytes& content);
  void OnDelete(const std::string& name);
  void DamageLocalObject(Log& log, const std::string& folder);
  void CheckDamagedStayLocal(Log& log, const std::string& folder);
  void CheckReachable(Log& log, const std::string& folder, const PartitionName& name);
  void CheckRestore(const Log& log, const std::string& folder);
  std::string Unsettled(const metadata::Topic& topic, uint32_t partition);
  std::string Unpurged();

  std::map<std::string, Log> logs_;  // by folder
  std::map<std::string, Bytes> written_;
  Time progress_at_ = 0;  // of the first upload of a batch, or of an eviction
  std::string missing_ = "tiering was never checked";
};

}  // namespace flotilla::sim::broker
