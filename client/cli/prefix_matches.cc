#include "client/cli/prefix_matches.h"

#include <chrono>
#include <set>

#include "client/cli/security_calls.h"
#include "client/text/text.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/cluster.pb.h"
#include "flotilla/v1/coordination.pb.h"
#include "flotilla/v1/group.pb.h"
#include "flotilla/v1/queue.pb.h"

namespace flotilla::cli {
namespace {

// Short, so that unavailable coordinators do not delay an urgent denial.
constexpr Duration kMatchesTimeout = std::chrono::seconds(3);
constexpr size_t kMatchesShown = 20;
constexpr int32_t kMatchesPageSize = 1000;

class PrefixMatches {
 public:
  PrefixMatches(Session& session, const std::string& prefix) : session_(session), prefix_(prefix) {}

  client::Error AddTopics() {
    v1::ListTopicsRequest request;
    request.set_name_prefix(prefix_);
    return AddPages<v1::ListTopicsResponse>(request);
  }
  client::Error AddGroups() {
    v1::ListGroupsRequest request;
    request.set_name_prefix(prefix_);
    return AddPages<v1::ListGroupsResponse>(request);
  }
  client::Error AddQueues() {
    v1::ListQueuesRequest request;
    request.set_name_prefix(prefix_);
    return AddPages<v1::ListQueuesResponse>(request);
  }
  client::Error AddUsers() { return AddPages<v1::ListUsersResponse>(v1::ListUsersRequest()); }
  client::Error AddPaths() {
    // Listing locks or keys would create the coordinator topic in a cluster that has none.
    v1::GetQuorumRequest coordinators;
    coordinators.mutable_partition()->mutable_topic()->set_topic_namespace("system");
    coordinators.mutable_partition()->mutable_topic()->set_name("coordinators");
    v1::GetQuorumResponse quorum;
    client::Error error = session_.Call(coordinators, &quorum, {.timeout = kMatchesTimeout});
    if (error.reason() == client::reasons::kTopicNotFound) return {};
    // Keys are listed by root. A prefix that ends inside its root matches other roots, too: their locks are found, their keys are not.
    v1::ListLocksRequest locks;
    if (prefix_.find('/', 1) != std::string::npos) locks.set_prefix(prefix_);
    else complete_ = false;
    error = AddPages<v1::ListLocksResponse>(locks);
    if (!error.ok() || prefix_ == "/") return error;
    v1::RangeRequest keys;
    keys.set_prefix(prefix_);
    keys.set_keys_only(true);
    return AddPages<v1::RangeResponse>(keys);
  }

  std::string Text() const {
    std::string text = names_.empty() ? "matches nothing now" : "matches now: ";
    size_t shown = 0;
    for (auto name = names_.begin(); name != names_.end() && shown < kMatchesShown; ++name) {
      text += (shown++ == 0 ? "" : ", ") + Excerpt(*name);
    }
    if (shown < names_.size()) text += " and " + std::to_string(names_.size() - shown) + " more";
    return complete_ ? text : text + " (keys under other roots are not listed)";
  }

 private:
  template <typename Response, typename Request>
  client::Error AddPages(Request request) {
    request.set_page_size(kMatchesPageSize);
    do {
      Response page;
      if (client::Error error = session_.Call(request, &page, {.timeout = kMatchesTimeout}); !error.ok()) return error;
      Add(page);
      request.set_page_token(page.next_page_token());
    } while (!request.page_token().empty());
    return {};
  }
  void Add(const v1::ListTopicsResponse& page) {
    for (const auto& topic : page.topics()) Add(topic.topic().name());
  }
  void Add(const v1::ListGroupsResponse& page) {
    for (const auto& group : page.groups()) Add(group.group());
  }
  void Add(const v1::ListQueuesResponse& page) {
    for (const auto& queue : page.queues()) Add(queue.queue());
  }
  void Add(const v1::ListUsersResponse& page) {
    for (const auto& user : page.users()) Add(user.name());
  }
  void Add(const v1::ListLocksResponse& page) {
    for (const auto& lock : page.locks()) Add(lock.name());
  }
  void Add(const v1::RangeResponse& page) {
    for (const auto& entry : page.entries()) Add(entry.key());
  }
  void Add(const std::string& name) {
    if (name.starts_with(prefix_)) names_.insert(name);
  }

  Session& session_;
  const std::string& prefix_;
  std::set<std::string> names_;
  bool complete_ = true;
};

}  // namespace

std::string DescribeMatches(Session& session, const v1::Grant& grant) {
  PrefixMatches matches(session, grant.name());
  client::Error error;
  if (grant.kind() == v1::RESOURCE_KIND_TOPIC) error = matches.AddTopics();
  if (grant.kind() == v1::RESOURCE_KIND_GROUP) error = matches.AddGroups();
  if (grant.kind() == v1::RESOURCE_KIND_QUEUE) error = matches.AddQueues();
  if (grant.kind() == v1::RESOURCE_KIND_USER) error = matches.AddUsers();
  if (grant.kind() == v1::RESOURCE_KIND_PATH) error = matches.AddPaths();
  return error.ok() ? matches.Text() : "could not be matched against what exists: " + std::string(error.message());
}

}  // namespace flotilla::cli
