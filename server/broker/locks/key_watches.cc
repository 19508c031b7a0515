#include "server/broker/locks/key_watches.h"

#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "server/coordinator/locks/checks.h"

namespace flotilla::broker {
namespace {

using internal::v1::ReadChangesRequest;
using internal::v1::ReadChangesResponse;

// The history that feeds keep for watches whose last message is still being written: the total, and the limit per feed.
constexpr size_t kFeedsBytes = 64 * locks::limits::kMiB;
constexpr size_t kFeedBytesMax = 4 * locks::limits::kMiB;

}  // namespace

class KeyWatches::Watch final : public LockStream {
 public:
  Watch(KeyWatches& watches, ByteSink& sink) : LockStream(watches.registry_, sink), watches_(watches) { ++watches_.size_; }
  ~Watch() override {
    --watches_.size_;
    if (feed_ == nullptr) return;
    const auto alike = index().find(watched());
    alike->second.erase(number());
    if (alike->second.empty()) index().erase(alike);
    if (!feed_->asking && feed_->by_key.empty() && feed_->by_prefix.empty()) watches_.feeds_.erase(root());
  }

  Status Start(const std::string& request) override {
    FLOTILLA_RETURN_IF_ERROR(ParseRequest(request, request_.mutable_watch()));
    FLOTILLA_RETURN_IF_ERROR(locks::Check(request_.watch()));
    FLOTILLA_RETURN_IF_ERROR(locks::CheckLimit("request", "watches at this node", watches_.size_, locks::limits::kWatchesMax));
    if (request_.watch().heartbeat_ms() != 0) heartbeat_ = std::chrono::milliseconds(request_.watch().heartbeat_ms());
    feed_ = &watches_.feeds_[root()];
    index()[watched()].emplace(number(), this);
    if (!feed_->asking) watches_.Follow(root());
    AskCoordinator();
    return {};
  }

  // Called when the feed has advanced. No change before `quiet_before` matches an idle watch.
  void Wake(int64_t quiet_before) {
    if (!std::exchange(idle_, false) || ended()) return;
    SkipTo(quiet_before);
    Continue();
  }

 private:
  const std::string& watched() const { return locks::WatchedBy(request_.watch()); }
  std::string root() const { return std::string(locks::RootOf(watched())); }
  Index& index() const { return request_.watch().key().empty() ? feed_->by_prefix : feed_->by_key; }
  int64_t next_revision() const { return request_.watch().start_revision(); }
  void SkipTo(int64_t revision) { request_.mutable_watch()->set_start_revision(std::max(next_revision(), revision)); }

  void Continue() override {
    if (!request_.state_after().empty() || next_revision() < feed_->history.first_revision()) return AskCoordinator();
    const v1::WatchResponse news = feed_->history.Read(request_.watch());
    SkipTo(news.next_revision());
    idle_ = news.changes().empty();
    if (!idle_) Send(news);
  }

  void AskCoordinator() { Ask<ReadChangesResponse>(request_, std::bind_front(&Watch::OnAnswer, this)); }

  void OnAnswer(const ReadChangesResponse& answer) {
    const bool is_state = answer.message().starts_over() || !request_.state_after().empty();
    const bool is_first = !std::exchange(greeted_, true);
    SkipTo(answer.next_revision());
    request_.set_state_after(answer.state_after());
    is_first || is_state || !answer.message().changes().empty() ? Send(answer.message()) : Continue();
  }

  void OnSilence() override {
    if (!std::exchange(idle_, false)) return;
    SkipTo(feed_->history.next_revision());
    v1::WatchResponse sign;
    sign.set_next_revision(next_revision());
    Send(sign);
  }

  KeyWatches& watches_;
  Feed* feed_ = nullptr;
  ReadChangesRequest request_;
  bool greeted_ = false;
  bool idle_ = false;  // caught up with the feed, with no write or request in flight
};

std::unique_ptr<LockStream> KeyWatches::NewWatch(ByteSink& sink) { return std::make_unique<Watch>(*this, sink); }

void KeyWatches::Follow(const std::string& root) {
  Feed& feed = feeds_.at(root);
  ReadChangesRequest request;
  request.mutable_watch()->set_prefix(root);
  request.mutable_watch()->set_start_revision(feed.begun ? feed.history.next_revision() : 0);
  request.set_wait(feed.begun);
  feed.asking = true;
  registry_.router.SendWithin(kCoordinatorSilenceMax, ShareRequest(request), std::bind_front(&KeyWatches::OnChanges, this, root));
}

void KeyWatches::OnChanges(const std::string& root, const Result<std::string>& answer) {
  Feed& feed = feeds_.at(root);
  feed.asking = false;
  if (feed.by_key.empty() && feed.by_prefix.empty()) {
    feeds_.erase(root);
    return;
  }
  Result<ReadChangesResponse> news = Decoded<ReadChangesResponse>(answer);
  if (!news.ok()) {
    for (const auto& [number, watch] : All(feed)) watch->End(news.status());
    return;
  }
  const int64_t quiet_before = feed.history.next_revision();
  const bool anew = !std::exchange(feed.begun, true) || news->message().starts_over();
  const Watches woken = anew ? All(feed) : Concerned(feed, news->message());
  if (anew) feed.history.StartAt(news->next_revision());
  feed.history.set_bytes_max(std::min(kFeedBytesMax, kFeedsBytes / feeds_.size()));
  for (v1::KeyValue& change : *news->mutable_message()->mutable_changes()) {
    feed.history.Add(std::make_shared<const v1::KeyValue>(std::move(change)));
  }
  feed.history.CompleteBefore(news->next_revision());
  for (const auto& [number, watch] : woken) watch->Wake(quiet_before);
  Follow(root);
}

KeyWatches::Watches KeyWatches::All(const Feed& feed) {
  Watches all;
  for (const Index* index : {&feed.by_key, &feed.by_prefix}) {
    for (const auto& [watched, watches] : *index) all.insert(watches.begin(), watches.end());
  }
  return all;
}

KeyWatches::Watches KeyWatches::Concerned(const Feed& feed, const v1::WatchResponse& news) {
  Watches concerned;
  std::set<const Watches*> added;
  const auto add = [&](const Index& index, std::string_view watched) {
    const auto found = index.find(watched);
    if (found != index.end() && added.insert(&found->second).second) concerned.insert(found->second.begin(), found->second.end());
  };
  for (const v1::KeyValue& change : news.changes()) {
    const std::string_view key = change.key();
    add(feed.by_key, key);
    for (size_t length = locks::RootOf(key).size(); length <= key.size(); ++length) add(feed.by_prefix, key.substr(0, length));
  }
  return concerned;
}

}  // namespace flotilla::broker
