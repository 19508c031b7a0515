// A consumer group as the messages of GetGroup and ListGroups.
#pragma once

#include <string>

#include "flotilla/v1/group.pb.h"
#include "server/coordinator/groups/group.h"
#include "server/metadata/image.h"

namespace flotilla::broker {

struct GroupAudience {
  const metadata::Image& image;
  // The description omits the topics that this user may not see.
  std::string principal;
  bool with_member_data = false;
};

// Without the lag and the coordinator's node id.
v1::GetGroupResponse DescribeConsumerGroup(const groups::Group& group, const GroupAudience& audience, groups::Now now);
v1::GroupSummary SummarizeConsumerGroup(const groups::Group& group);

}  // namespace flotilla::broker
