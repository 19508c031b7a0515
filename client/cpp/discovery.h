// Finds the nodes beyond the bootstrap addresses: the addresses that nodes advertise, and each IP address of a bootstrap name that has
// several. An address is used only once it has answered with the cluster's id. Behind a proxy or a container's port an advertised
// address may be unreachable, or belong to another cluster. Any thread.
#pragma once

#include <condition_variable>
#include <future>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "client/cpp/client.h"

namespace flotilla::client {

class Discovery {
 public:
  // `client` owns this, and ends its streams before it destroys this.
  explicit Discovery(Client& client) : client_(client) {}

  // Calls GetMetadata, for one topic or for the nodes alone, and updates the client's view. Probes the addresses that are not verified.
  // Waits a moment for those that are new, so that the first stream can go to the leader. Until it has succeeded once, a
  // transient failure is retried in the background.
  Error Fetch(const std::optional<std::string>& topic, std::optional<Duration> timeout);

  // Refreshes the partitions and leaders of a topic, or with "" of all, on the client's thread. Does nothing while that refresh is queued,
  // or if the last one began less than `age_min` ago. A failure costs only a hop: every node forwards.
  void RefreshInBackground(const std::string& topic, Duration age_min = {});

  // When the client's thread has to call Refresh. Never before the first Fetch.
  MonotonicTime refresh_at() const;
  void Refresh();

  // The bootstrap address that resolved to `address`. Empty: none.
  std::string AuthorityOf(const std::string& address) const;

 private:
  using Authorities = std::map<std::string, std::string>;  // by "IP:PORT"
  struct Candidate {
    bool verified = false;
    bool probing = false;
    MonotonicTime awaited_until;  // its first probe
  };

  void FetchAllTopics();
  void ProbeCandidates(bool verified_too);
  void OnProbed(const std::string& address, const Result<Bytes>& response);
  void AwaitNewCandidates();
  void ResolveNames();
  void PublishLocked();

  Client& client_;
  std::future<Authorities> resolving_;  // the client's thread only

  mutable std::mutex mutex_;  // guards all below
  std::condition_variable probed_;
  std::string cluster_id_;
  std::map<std::string, Candidate> candidates_;
  Authorities authorities_;
  std::map<std::string, MonotonicTime> refreshed_at_;  // by topic; max: queued
  MonotonicTime refresh_at_ = MonotonicTime::max();
};

}  // namespace flotilla::client
