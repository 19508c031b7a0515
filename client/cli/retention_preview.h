// How many records a change of `retention_ms`, `retention_bytes` or `cleanup` deletes, estimated before the change is made.
//
// Retention uses the append time, which ListOffsets cannot look up. So the first retained record is found by a binary search with Fetch,
// one batch per step. Without read permission on the topic, or after a third of --timeout, the result is an upper bound.
#pragma once

#include <string>
#include <vector>

#include "client/cli/session.h"
#include "flotilla/v1/admin.pb.h"

namespace flotilla::cli {

// Whether the request sets or unsets one of these settings, of a topic or as the cluster's default.
bool MayDeleteRecords(const v1::UpdateConfigRequest& request);

// One sentence for each topic that loses records, or that may and could not be checked. Empty: nothing is deleted now.
// `preview` is the response to `request` with validate_only.
std::vector<std::string> PreviewDeletions(Session& session, const v1::UpdateConfigRequest& request,
                                          const v1::UpdateConfigResponse& preview);

}  // namespace flotilla::cli
