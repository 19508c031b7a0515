// The group membership behind Process: transactional polls, heartbeats while a batch is processed, and leaving. It commits no offsets.
#pragma once

#include <atomic>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "client/cpp/transaction.h"
#include "flotilla/v1/transaction.pb.h"

namespace flotilla::client {

// One thread.
class TransactionalMember {
 public:
  // Both outlive this. Makes no call yet.
  TransactionalMember(Client& client, const ProcessOptions& options);
  // Leaves the group, unless the member is static.
  ~TransactionalMember();
  TransactionalMember(const TransactionalMember&) = delete;
  TransactionalMember& operator=(const TransactionalMember&) = delete;

  // The records at the committed offsets. None after a wait of about a second, or after a transient error. Returns an error that is
  // permanent, that comes before the member has joined, or that has lasted for `give_up_after`.
  Result<v1::PollResponse> Poll();

  // For the offsets of the last response.
  v1::CommitRequest CommitRequest() const;

 private:
  bool GivesUp(const Error& error);
  void ReportNotices(const v1::PollResponse& response);
  void SendHeartbeats(const std::stop_token& stop);

  Client& client_;
  const ProcessOptions& options_;
  const std::string member_;
  v1::PollRequest request_;  // as last sent
  std::string token_;        // of the last response
  std::optional<MonotonicTime> failing_since_;
  std::vector<std::string> last_notices_;
  std::atomic<MonotonicTime> polled_at_;
  std::jthread heartbeats_;  // runs from the first response on
};

}  // namespace flotilla::client
