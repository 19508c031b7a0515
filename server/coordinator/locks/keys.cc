#include "server/coordinator/locks/keys.h"

#include <map>
#include <set>
#include <string>
#include <utility>

#include "server/coordinator/locks/checks.h"
#include "server/coordinator/locks/locks.h"
#include "server/coordinator/locks/sessions.h"
#include "server/errors/refusal.h"
#include "storage/base/crc32c.h"

namespace flotilla::locks {
namespace {

using internal::v1::ReadChangesRequest;
using internal::v1::ReadChangesResponse;

template <typename Request>
v1::TransactRequest OneWrite(const Request& request) {
  v1::TransactRequest transaction;
  transaction.add_writes()->set_key(request.key());
  if (request.has_expected_revision()) {
    v1::KeyExpectation& condition = *transaction.add_conditions();
    condition.set_key(request.key());
    condition.set_revision(request.expected_revision());
  }
  if (request.has_fence()) *transaction.mutable_fence() = request.fence();
  transaction.set_request_id(request.request_id());
  return transaction;
}

// --- Decide

Status CheckCondition(const Rows& rows, const v1::KeyExpectation& condition) {
  const Shared<KeyRow> key = Find(rows.keys, condition.key());
  const int64_t actual = key == nullptr ? 0 : key->entry().revision();
  if (condition.has_value() ? key != nullptr && key->entry().value() == condition.value() : actual == condition.revision()) return {};
  std::string expected = condition.revision() == 0 ? "not to exist" : "at revision " + std::to_string(condition.revision());
  if (condition.has_value()) expected = "with the value " + Quoted(condition.value());
  const std::string found = key == nullptr ? " does not exist" : " is at revision " + std::to_string(actual);
  return Refuse(Refusal::kRevisionMismatch,
                "key " + Quoted(condition.key()) + found + " and was expected " + expected + "; read it again and retry")
      .With("key", condition.key())
      .With("actual", std::to_string(actual));
}

Status CheckLimits(const Rows& rows, const v1::TransactRequest& request) {
  size_t keys = rows.keys.size();
  size_t bytes = rows.key_bytes;
  std::map<std::string_view, size_t> gained;  // keys, by session
  for (const v1::KeyWrite& write : request.writes()) {
    const Shared<KeyRow> old = Find(rows.keys, write.key());
    if (old != nullptr) {
      --keys;
      bytes -= BytesOf(old->entry());
    }
    if (write.remove()) continue;
    ++keys;
    bytes += write.key().size() + write.value().size();
    if (!write.session().empty() && (old == nullptr || old->session() != write.session())) ++gained[write.session()];
  }
  for (const auto& [session, count] : gained) {
    FLOTILLA_RETURN_IF_ERROR(CheckLimit("session", "keys", rows.ResourcesOf(session).keys.size() + count, limits::kSessionKeysMax));
  }
  FLOTILLA_RETURN_IF_ERROR(CheckLimit("key", "keys at its coordinator", keys, limits::kKeysMax));
  return CheckLimit("key", "bytes of keys and values at its coordinator", bytes, limits::kKeyBytesMax);
}

Status Decide(const Store& store, const v1::TransactRequest& request) {
  if (store.pending_bytes() > limits::kUnwrittenBytesMax) {
    return Status(Reason::kOverloaded, "writes arrive faster than the coordinator can append them; retry shortly")
        .With("limit", limits::kUnwrittenBytesMax);
  }
  if (request.has_fence()) FLOTILLA_RETURN_IF_ERROR(CheckHolds(store, request.fence()));
  for (const v1::KeyExpectation& condition : request.conditions()) FLOTILLA_RETURN_IF_ERROR(CheckCondition(store.rows(), condition));
  for (const v1::KeyWrite& write : request.writes()) {
    if (!write.session().empty()) FLOTILLA_RETURN_IF_ERROR(FindLiveSession(store, {.path = write.key(), .id = write.session()}).status());
  }
  return CheckLimits(store.rows(), request);
}

// --- Apply

void SetKey(Store& store, const v1::KeyWrite& write, int64_t revision) {
  const Shared<KeyRow> old = Find(store.rows().keys, write.key());
  PathRow row;
  row.mutable_key()->set_session(write.session());
  v1::KeyValue& entry = *row.mutable_key()->mutable_entry();
  entry.set_key(write.key());
  entry.set_value(write.value());
  entry.set_revision(revision);
  entry.set_create_revision(old == nullptr ? revision : old->entry().create_revision());
  if (!write.session().empty()) entry.set_owner(store.rows().sessions.at(write.session())->owner());
  store.Set(std::move(row));
}

v1::TransactResponse WriteKeys(Store& store, const v1::TransactRequest& request) {
  v1::TransactResponse response;
  int64_t revision = 0;
  for (const v1::KeyWrite& write : request.writes()) {
    if (write.remove() && !store.rows().keys.contains(write.key())) continue;
    if (revision == 0) revision = store.NextRevision();
    if (write.remove()) {
      store.RemoveKey(write.key(), revision);
      response.set_deleted_count(response.deleted_count() + 1);
    } else {
      SetKey(store, write, revision);
    }
  }
  response.set_revision(store.revision());
  return response;
}

void Remember(Store& store, ReceiptRow receipt) {
  if (store.rows().receipts.size() >= limits::kReceiptsMax) {
    PathRow oldest;
    oldest.set_removed(true);
    oldest.mutable_receipt()->set_id(store.rows().receipts_by_age.begin()->second);
    store.Set(std::move(oldest));
  }
  PathRow row;
  *row.mutable_receipt() = std::move(receipt);
  store.Set(std::move(row));
}

// Returns a page of the watched keys that have not changed since `watch.start_revision`. The other keys are sent as changes.
ReadChangesResponse ReadState(const Store& store, const v1::WatchRequest& watch, const std::string& after) {
  v1::RangeResponse page;
  if (watch.key().empty()) {
    v1::RangeRequest range;
    range.set_prefix(watch.prefix());
    range.set_page_token(after);
    page = *Range(store, range);
  } else if (const Shared<KeyRow> key = Find(store.rows().keys, watch.key())) {
    *page.add_entries() = key->entry();
  }
  ReadChangesResponse response;
  for (v1::KeyValue& entry : *page.mutable_entries()) {
    if (entry.revision() < watch.start_revision()) *response.mutable_message()->add_state() = std::move(entry);
  }
  response.set_next_revision(watch.start_revision());
  response.set_state_after(page.next_page_token());
  if (page.next_page_token().empty()) response.mutable_message()->set_next_revision(watch.start_revision());
  return response;
}

}  // namespace

v1::TransactRequest AsTransaction(const v1::PutRequest& request) {
  v1::TransactRequest transaction = OneWrite(request);
  transaction.mutable_writes(0)->set_value(request.value());
  transaction.mutable_writes(0)->set_session(request.session());
  return transaction;
}

v1::TransactRequest AsTransaction(const v1::DeleteRequest& request) {
  v1::TransactRequest transaction = OneWrite(request);
  transaction.mutable_writes(0)->set_remove(true);
  return transaction;
}

Result<v1::TransactResponse> Transact(Store& store, const v1::TransactRequest& request) {
  ReceiptRow receipt;
  if (!request.request_id().empty()) {
    receipt.set_id(std::string(RootOf(request.writes(0).key())) + "/" + request.request_id());
    receipt.set_request_crc(crc32c::Value(request.SerializeAsString()));
  }
  if (const Shared<ReceiptRow> earlier = Find(store.rows().receipts, receipt.id())) {
    if (earlier->request_crc() == receipt.request_crc()) return earlier->response();
    return Refuse(Refusal::kRequestIdReused,
                  "request_id " + Quoted(request.request_id()) + " was already used for a different write; choose a new one")
        .With("request_id", request.request_id());
  }
  FLOTILLA_RETURN_IF_ERROR(Decide(store, request));
  v1::TransactResponse response = WriteKeys(store, request);
  if (!request.request_id().empty()) {
    *receipt.mutable_response() = response;
    Remember(store, std::move(receipt));
  }
  store.Commit();
  return response;
}

Result<v1::GetResponse> Get(const Store& store, const v1::GetRequest& request) {
  v1::GetResponse response;
  if (const Shared<KeyRow> key = Find(store.rows().keys, request.key())) *response.mutable_entry() = key->entry();
  response.set_revision(store.revision());
  return response;
}

Result<v1::RangeResponse> Range(const Store& store, const v1::RangeRequest& request) {
  const auto& keys = store.rows().keys;
  const std::string& prefix = request.prefix();
  v1::RangeResponse page;
  page.set_revision(store.revision());
  size_t bytes = 0;
  for (auto at = PageStart(keys, prefix, request.page_token()); at != keys.end() && at->first.starts_with(prefix); ++at) {
    if (!IsUnder(at->first, prefix)) continue;
    if (page.entries_size() == PageSizeOf(request) || bytes >= limits::kPageBytes) {
      page.set_next_page_token(page.entries().rbegin()->key());
      break;
    }
    v1::KeyValue& entry = *page.add_entries();
    entry = at->second->entry();
    bytes += BytesOf(entry);
    if (request.keys_only()) entry.clear_value();
  }
  return page;
}

v1::ListRootsResponse ListRoots(const Store& store, const v1::ListRootsRequest& request,
                                const std::function<bool(const std::string& root)>& visible) {
  const auto& keys = store.rows().keys;
  // Keys are not in the order of their roots: "/a-b/x" is before "/a/x". So the scan cannot stop at the end of the page.
  std::set<std::string> roots;
  for (auto at = keys.upper_bound(request.page_token()); at != keys.end();) {
    const std::string root(RootOf(at->first));
    if (root > request.page_token() && visible(root)) roots.insert(root);
    at = at->first == root ? std::next(at) : keys.lower_bound(root + static_cast<char>('/' + 1));
  }
  v1::ListRootsResponse page;
  for (const std::string& root : roots) {
    if (page.roots_size() == PageSizeOf(request)) {
      page.set_next_page_token(*page.roots().rbegin());
      break;
    }
    page.add_roots(root);
  }
  return page;
}

ReadChangesResponse ReadChanges(const Store& store, const ReadChangesRequest& request) {
  v1::WatchRequest watch = request.watch();
  const bool from_now = watch.start_revision() == 0;
  const bool compacted = !from_now && watch.start_revision() < store.history().first_revision();
  if (from_now || compacted) watch.set_start_revision(store.revision() + 1);
  if (compacted || (from_now && watch.with_state())) {
    ReadChangesResponse first_page = ReadState(store, watch, "");
    first_page.mutable_message()->set_starts_over(true);
    first_page.mutable_message()->set_compacted(compacted);
    return first_page;
  }
  if (!request.state_after().empty()) return ReadState(store, watch, request.state_after());
  ReadChangesResponse response;
  *response.mutable_message() = store.history().Read(watch);
  response.set_next_revision(response.message().next_revision());
  return response;
}

}  // namespace flotilla::locks
