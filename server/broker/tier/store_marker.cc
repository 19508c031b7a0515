#include "server/broker/tier/store_marker.h"

#include <glog/logging.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "server/metadata/config_schema.h"
#include "storage/base/text.h"
#include "storage/tier/names.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kMarkerHeading = "Flotilla tiered storage. Do not change or delete this file.\n";
constexpr size_t kMarkerBytesMax = 4096;
constexpr Duration kMarkerRetryAfter = std::chrono::seconds(1);

}  // namespace

// After the heading: "NUMBER TOKEN\n".
std::optional<StoreMarker::Content> StoreMarker::Parse(std::string_view text) {
  if (!text.starts_with(kMarkerHeading) || !text.ends_with('\n')) return std::nullopt;
  text = text.substr(kMarkerHeading.size(), text.size() - kMarkerHeading.size() - 1);
  const size_t space = text.find(' ');
  const std::optional<uint32_t> number = ParseNumber<uint32_t>(text.substr(0, space));
  const std::optional<Uuid> token = Uuid::FromText(text.substr(space + 1));
  if (!number || !token) return std::nullopt;
  return Content{.number = *number, .token = *token};
}

Result<StoreMarker::Content> StoreMarker::Read(objects::Store& store, const std::string& cluster) {
  const Result<Bytes> text = store.Get(tier::MarkerName(cluster), kMarkerBytesMax);
  if (text.ok()) return Parse(text->view()).value_or(Content{});
  if (text.status().reason() == Reason::kLimitExceeded) return Content{};
  if (objects::FailureOf(text.status()) != objects::Failure::kNotFound) return text.status();
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<objects::ObjectInfo> listed, store.List(cluster + "/", 1));
  return Content{.token = {}, .store_is_empty = listed.empty()};
}

void StoreMarker::Tick() {
  const metadata::StoreToken& token = member_.image().store_token;
  if (token.number != token_number_) token_since_ = now();
  if (token.number != token_number_ || Claim() != claim_) read_at_ = now();
  token_number_ = token.number;
  claim_ = Claim();
  // The metadata may arrive after the marker.
  if (Accepted()) remote_.store().LeaseUntil(seen_at_ + remote_.options().marker_lease);
  if (busy_ || now() < read_at_) return;
  busy_ = true;
  read_at_ = now() + remote_.options().marker_lease / 3;
  remote_.CheckMarker(
      [store = &remote_.store().unguarded(), cluster = member_.image().cluster->id.ToString()] { return Read(*store, cluster); },
      std::bind_front(&StoreMarker::OnRead, this, now()));
}

int64_t StoreMarker::Claim() const { return metadata::IntegerOf(metadata::EffectiveSetting(member_.image(), metadata::kTierClaimSetting)); }

bool StoreMarker::Accepted() const {
  if (!seen_ || !seen_->ok() || (*seen_)->token.nil()) return false;
  const metadata::StoreToken& token = member_.image().store_token;
  return (*seen_)->token == token.token || (*seen_)->token == token.previous;
}

bool StoreMarker::StoreIsEmpty() const { return seen_ && seen_->ok() && (*seen_)->store_is_empty && metadata::UsesStore(member_.image()); }

std::string StoreMarker::Problem() const {
  if (!seen_) return "it has not read the cluster's marker yet";
  if (!seen_->ok()) return std::string(seen_->status().message());
  if (!write_failure_.ok()) return std::string(write_failure_.message());
  if (Accepted()) return remote_.store().leased() ? "" : "the store does not answer";
  const std::string name = tier::MarkerName(member_.image().cluster->id.ToString());
  if ((*seen_)->store_is_empty) {
    return "its store has nothing of this cluster, not even " + name + "; all nodes need the same tier.location, and a directory must " +
           "be shared and mounted";
  }
  if ((*seen_)->token.nil())
    return "the marker " + name + " is missing or damaged; if the store is the right one, run: flotilla tier claim";
  return "the marker " + name + " has an unknown token: a clone of this cluster uses the store, or the nodes have different stores; " +
         "to take the store over, run: flotilla tier claim";
}

void StoreMarker::OnRead(MonotonicTime began, Result<Content> content) {
  busy_ = false;
  seen_ = std::move(content);
  seen_at_ = began;
  if (!Accepted()) read_at_ = std::min(read_at_, now() + kMarkerRetryAfter);
  const bool up_to_date = Accepted() && (*seen_)->token == member_.image().store_token.token;
  if (up_to_date || !member_.controller.leading()) write_failure_ = {};
  if (seen_->ok() && member_.controller.leading()) Maintain(**seen_);
}

void StoreMarker::Maintain(const Content& found) {
  const metadata::StoreToken& token = member_.image().store_token;
  if (Claim() != token.claim) return Replace(found);
  if (token.number != 0 && found.token == token.token) {
    // While there is no previous token, any store without a marker would get one.
    if (token.previous.nil() || now() - token_since_ >= remote_.options().token_interval) Replace(found);
    return;
  }
  // An older token is a write that completed late, or a copy of the bucket.
  const bool outdated = !found.token.nil() && found.number + 1 < token.number;
  if (token.number != 0 && (found.token == token.previous || outdated)) return Write();
  if (found.token.nil() && !metadata::UsesStore(member_.image())) Replace(found);
}

void StoreMarker::Replace(const Content& found) {
  const uint64_t current = member_.image().store_token.number;
  busy_ = true;
  decisions_.Submit(
      metadata::ReplaceStoreToken{
          .expected_number = current, .number = std::max(current, found.number) + 1, .previous = found.token, .claim = Claim()},
      [this](const metadata::Answer&) { busy_ = false; });
}

void StoreMarker::Write() {
  const metadata::StoreToken& token = member_.image().store_token;
  const std::string cluster = member_.image().cluster->id.ToString();
  const Bytes text(std::string(kMarkerHeading) + std::to_string(token.number) + " " + token.token.ToString() + "\n");
  busy_ = true;
  remote_.CheckMarker(
      [store = &remote_.store().unguarded(), cluster, text]() -> Status {
        FLOTILLA_RETURN_IF_ERROR(store->MakeTopFolder(cluster));
        return store->Put(tier::MarkerName(cluster), text);
      },
      [this](const Status& written) {
        LOG_IF(WARNING, !written.ok() && write_failure_.ok()) << "tier_marker_not_written reason=\"" << written << '"';
        busy_ = false;
        write_failure_ = written;
        read_at_ = written.ok() ? now() : now() + kMarkerRetryAfter;
      });
}

}  // namespace flotilla::broker
