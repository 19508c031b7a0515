// Turns tiering on in every topic that allows it, pauses it now and then, takes the bucket down, and checks the rules of tiered storage.
#pragma once

#include <map>
#include <string>
#include <utility>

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

    const State& newest() const { return states.rbegin()->second; }
  };

  std::string FolderOf(const metadata::Topic& topic, uint32_t partition) const;
  void Look();
  void Configure(const metadata::Topic& topic);
  void ObserveReplicas();
  void Observe(Log& log, const std::string& folder, const partition::Partition& replica);
  void OnPut(const std::string& name, const Bytes& content);
  void OnDelete(const std::string& name);
  void CheckReachable(Log& log, const std::string& folder, const PartitionName& name);
  void CheckRestore(const Log& log, const std::string& folder);
  std::string Unsettled(const metadata::Topic& topic, uint32_t partition);
  std::string Unpurged();

  std::map<std::string, Log> logs_;  // by folder
  std::map<std::string, Bytes> written_;
  Time new_batch_uploaded_at_ = 0;
  std::string missing_ = "tiering was never checked";
};

}  // namespace flotilla::sim::broker
