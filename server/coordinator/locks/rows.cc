#include "server/coordinator/locks/rows.h"

namespace flotilla::locks {
namespace {

void DropIfEmpty(Rows& rows, const std::string& session) {
  const SessionResources& left = rows.ResourcesOf(session);
  if (left.keys.empty() && left.claims.empty()) rows.resources.erase(session);
}

void Remove(Rows& rows, const SessionRow& session) {
  const Shared<SessionRow> old = Find(rows.sessions, session.id());
  if (old == nullptr) return;
  rows.sessions_by_end.erase({old->expires_at_ms(), old->id()});
  rows.sessions.erase(old->id());
}

void Add(Rows& rows, const Shared<SessionRow>& session) {
  rows.sessions.emplace(session->id(), session);
  rows.sessions_by_end.emplace(session->expires_at_ms(), session->id());
}

void Remove(Rows& rows, const ClaimRow& claim) {
  const Shared<ClaimRow> old = Find(rows.QueueOf(claim.name()), claim.place());
  if (old == nullptr) return;
  Queue& queue = rows.locks.at(old->name());
  queue.erase(old->place());
  if (queue.empty()) rows.locks.erase(old->name());
  --rows.claim_count;
  rows.resources[old->session()].claims.erase({old->name(), old->claim()});
  DropIfEmpty(rows, old->session());
}

void Add(Rows& rows, const Shared<ClaimRow>& claim) {
  rows.locks[claim->name()].emplace(claim->place(), claim);
  ++rows.claim_count;
  rows.resources[claim->session()].claims[{claim->name(), claim->claim()}] = claim;
}

void Remove(Rows& rows, const KeyRow& key) {
  const auto old = rows.keys.extract(key.entry().key());
  if (old.empty()) return;
  rows.key_bytes -= BytesOf(old.mapped()->entry());
  const std::string& session = old.mapped()->session();
  if (session.empty()) return;
  rows.resources[session].keys.erase(old.key());
  DropIfEmpty(rows, session);
}

void Add(Rows& rows, const Shared<KeyRow>& key) {
  rows.keys.emplace(key->entry().key(), key);
  rows.key_bytes += BytesOf(key->entry());
  if (!key->session().empty()) rows.resources[key->session()].keys.insert(key->entry().key());
}

void Remove(Rows& rows, const ReceiptRow& receipt) {
  const auto old = rows.receipts.extract(receipt.id());
  if (!old.empty()) rows.receipts_by_age.erase({old.mapped()->response().revision(), old.key()});
}

void Add(Rows& rows, const Shared<ReceiptRow>& receipt) {
  rows.receipts.emplace(receipt->id(), receipt);
  rows.receipts_by_age.emplace(receipt->response().revision(), receipt->id());
}

template <typename Row>
void Replace(Rows& rows, const Shared<PathRow>& row, const Row& content) {
  Remove(rows, content);
  if (!row->removed()) Add(rows, Shared<Row>(row, &content));
}

}  // namespace

void Rows::Apply(const Shared<PathRow>& row) {
  switch (row->row_case()) {
    case PathRow::kSession: return Replace(*this, row, row->session());
    case PathRow::kClaim: return Replace(*this, row, row->claim());
    case PathRow::kKey: return Replace(*this, row, row->key());
    case PathRow::kReceipt: return Replace(*this, row, row->receipt());
    case PathRow::ROW_NOT_SET: return;
  }
}

const Queue& Rows::QueueOf(std::string_view lock) const {
  static const Queue kNobody;
  const auto found = locks.find(lock);
  return found == locks.end() ? kNobody : found->second;
}

const SessionResources& Rows::ResourcesOf(std::string_view session) const {
  static const SessionResources kNothing;
  const auto found = resources.find(session);
  return found == resources.end() ? kNothing : found->second;
}

}  // namespace flotilla::locks
