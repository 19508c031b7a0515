// Authorizes again at the node that does the work: each call, read and append is checked against this node's image with the client's
// identity. Work without a principal is the node's own and is always allowed. Executor only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "server/broker/caller.h"
#include "server/metadata/metadata_machine.h"
#include "server/security/call_context.h"

namespace google::protobuf {
class Message;
}  // namespace google::protobuf
namespace flotilla::security {
class Gate;
struct Need;
}  // namespace flotilla::security
namespace flotilla::v1 {
class TopicUsage;
}

namespace flotilla::broker {

// One user's usage of one topic since the last write to the audit log.
struct Usage {
  uint64_t read_bytes = 0;
  uint64_t written_bytes = 0;
  int64_t last_time_ms = 0;
};

class Authorizer {
 public:
  // References outlive this.
  Authorizer(const metadata::MetadataMachine& metadata, const security::Gate& gate, const Clock& clock)
      : metadata_(metadata), gate_(gate), clock_(clock) {}

  // UNAUTHENTICATED, PERMISSION_DENIED; NO_LEADER instead while the image may be too old.
  Status CheckCall(std::string_view principal, std::string_view method, const google::protobuf::Message& request) const;
  Status CheckTopic(std::string_view principal, security::Action action, const Uuid& topic) const;
  // For a resource that the request does not name, such as a lock that its session holds.
  Status Check(std::string_view principal, const security::Need& need) const;
  // Whether the principal's calls are authorized at all. False for the node's own work, and unless the mode is on.
  bool Enforces(std::string_view principal) const;

  // Records that the caller uses the topic now; the caller adds its bytes to the result. Null: this usage is not tracked.
  std::shared_ptr<Usage> Use(const Caller& caller, const Uuid& topic);
  std::vector<v1::TopicUsage> UsageOf(const Uuid& topic) const;
  // Returns the usage of all topics and resets the counters.
  std::map<Uuid, std::vector<v1::TopicUsage>> TakeUsage();

 private:
  using Key = std::tuple<Uuid, std::string, std::string, std::string>;  // topic, user, group, host
  using KeyView = std::tuple<Uuid, std::string_view, std::string_view, std::string_view>;
  struct KeyOrder {
    using is_transparent = void;
    bool operator()(const KeyView& a, const KeyView& b) const { return a < b; }
  };

  const metadata::MetadataMachine& metadata_;
  const security::Gate& gate_;
  const Clock& clock_;
  std::map<Key, std::shared_ptr<Usage>, KeyOrder> usage_;  // shared with attempts in flight
};

}  // namespace flotilla::broker
