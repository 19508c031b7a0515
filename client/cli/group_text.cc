#include "client/cli/group_text.h"

#include <algorithm>

#include "client/cli/admin_text.h"
#include "client/cli/table.h"
#include "client/text/text.h"
#include "storage/base/text.h"

namespace flotilla::cli {

std::string NameText(std::string_view name) {
  // U+0080 to U+009F are control characters, and U+00A0 is a space.
  const auto starts_control = [name](size_t at) {
    return name[at] == '\xc2' && at + 1 < name.size() && static_cast<unsigned char>(name[at + 1]) <= 0xa0;
  };
  std::string text;
  for (size_t i = 0; i < name.size(); ++i) {
    const auto byte = static_cast<unsigned char>(name[i]);
    if (byte <= ' ' || byte == '\\' || byte == 0x7f || starts_control(i) || (i > 0 && starts_control(i - 1))) {
      text += "\\x" + ToHex(name[i]);
    } else {
      text += name[i];
    }
  }
  return text;
}

std::string GroupTypeText(v1::GroupType type) {
  switch (type) {
    case v1::GROUP_TYPE_CONSUMER: return "consumer";
    case v1::GROUP_TYPE_CLASSIC: return "classic";
    default: return "";
  }
}

std::string GroupStateText(v1::GroupState state) {
  switch (state) {
    case v1::GROUP_STATE_EMPTY: return "empty";
    case v1::GROUP_STATE_STABLE: return "stable";
    case v1::GROUP_STATE_PREPARING_REBALANCE: return "preparing-rebalance";
    case v1::GROUP_STATE_COMPLETING_REBALANCE: return "completing-rebalance";
    case v1::GROUP_STATE_RECONCILING: return "reconciling";
    default: return "";
  }
}

client::Error GroupUsage(std::string message) {
  return client::Error(client::ErrorCode::kInvalidArgument, "USAGE", client::Retry::kNever, std::move(message));
}

client::Result<v1::GetGroupResponse> GetGroup(Session& session, const std::string& group) {
  v1::GetGroupRequest request;
  request.set_group(group);
  v1::GetGroupResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return error;
  return response;
}

void PrintChanges(Session& session, const v1::ResetOffsetsResponse& response) {
  Table table({"PARTITION", "OLD", "NEW"});
  for (const v1::OffsetChange& change : response.changes()) {
    table.Add({TopicText(change.topic()) + "/" + std::to_string(change.partition()),
               change.has_old_offset() ? std::to_string(change.old_offset()) : "", std::to_string(change.new_offset())});
  }
  table.Print(session.out());
}

std::string TotalLagText(const v1::GetGroupResponse& group, bool topics_may_be_hidden) {
  int64_t records = 0;
  int64_t oldest_ms = 0;
  int unknown = 0;
  for (const v1::GroupPartition& partition : group.partitions()) {
    records += partition.lag_records();
    oldest_ms = std::max(oldest_ms, partition.lag_ms());
    unknown += partition.has_lag_records() ? 0 : 1;
  }
  const bool all_unknown = unknown == group.partitions_size() && (unknown != 0 || topics_may_be_hidden);
  std::string text = all_unknown ? "total lag: unknown" : "total lag: " + CountText(records, "record");
  if (records != 0) text += ", the oldest is " + SpanText(oldest_ms) + " old";
  if (unknown != 0) text += "\npartitions that are not counted, because their lag is unknown: " + std::to_string(unknown);
  if (topics_may_be_hidden) text += "\ntopics that you may not describe are not counted; their lag is unknown";
  return text;
}

}  // namespace flotilla::cli
