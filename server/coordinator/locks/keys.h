// The rules of the key-value store and its watches. Requests have passed checks.h.
#pragma once

#include <functional>
#include <string>

#include "server/coordinator/locks/store.h"

namespace flotilla::locks {

// Put and Delete are transactions of one write.
v1::TransactRequest AsTransaction(const v1::PutRequest& request);
v1::TransactRequest AsTransaction(const v1::DeleteRequest& request);
// REQUEST_ID_REUSED, LOCK_FENCED, REVISION_MISMATCH, SESSION_NOT_FOUND, LIMIT_EXCEEDED, OVERLOADED: nothing has changed.
Result<v1::TransactResponse> Transact(Store& store, const v1::TransactRequest& request);

Result<v1::GetResponse> Get(const Store& store, const v1::GetRequest& request);
Result<v1::RangeResponse> Range(const Store& store, const v1::RangeRequest& request);
// Returns the first roots after the page token for which `visible` is true.
v1::ListRootsResponse ListRoots(const Store& store, const v1::ListRootsRequest& request,
                                const std::function<bool(const std::string& root)>& visible);
// Returns the next message of a watch: changes, or a page of the state if the watch asked for it or its changes were dropped.
internal::v1::ReadChangesResponse ReadChanges(const Store& store, const internal::v1::ReadChangesRequest& request);

}  // namespace flotilla::locks
