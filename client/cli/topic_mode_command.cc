#include "client/cli/topic_mode_command.h"

#include <memory>
#include <optional>
#include <vector>

#include "client/cli/admin_text.h"
#include "client/cli/exit_codes.h"
#include "client/copy/clusters.h"
#include "client/text/text.h"
#include "flotilla/v1/admin.pb.h"

namespace flotilla::cli {

bool IsWritable(const v1::Topic& topic) { return topic.mode() == v1::TOPIC_MODE_UNSPECIFIED || topic.mode() == v1::TOPIC_MODE_WRITABLE; }

std::string TopicModeText(const v1::Topic& topic) {
  if (IsWritable(topic)) return "writable";
  return topic.mode() == v1::TOPIC_MODE_READ_ONLY ? "read-only" : ShortName(v1::TopicMode_Name(topic.mode()), "TOPIC_MODE_");
}

void PrintCopyOrigin(Session& session, const v1::Topic& topic) {
  if (!topic.has_copy()) return;
  const v1::CopyInfo& info = topic.copy();
  const v1::CopyOrigin& origin = info.origin();
  session.out() << (topic.mode() == v1::TOPIC_MODE_COPY ? "a copy of topic " : "was a copy of topic ") << Excerpt(origin.topic_name())
                << " of " << (origin.kind() == v1::COPY_ORIGIN_KIND_KAFKA ? "Kafka " : "") << "cluster " << Excerpt(origin.cluster_id());
  if (origin.kind() == v1::COPY_ORIGIN_KIND_BACKUP) session.out() << ", from backup " << Excerpt(origin.backup_id());
  if (info.has_promotion()) session.out() << "; promoted " << TimeText(info.promotion().time_ms());
  if (!info.holes().empty()) session.out() << "; holes: " << info.holes_size() << " (listed with -o json)";
  session.out() << "\n";
}

int SetTopicMode(Session& session, const std::string& name, const std::string& mode_text) {
  if (mode_text != "writable" && mode_text != "read-only") {
    return session.FailUsage("'" + mode_text + "' is not a mode; use writable or read-only");
  }
  v1::GetTopicRequest request;
  request.mutable_topic()->set_name(name);
  v1::GetTopicResponse found;
  if (const client::Error error = session.Call(request, &found); !error.ok()) return session.Fail(error);
  if (found.topic().mode() == v1::TOPIC_MODE_COPY) {
    return session.FailUsage("topic " + name + " is a copy; `flotilla mirror promote --topics " + name + "` makes it writable");
  }
  const std::unique_ptr<copy::Sink> sink = copy::NewFlotillaSink(session.client());
  const v1::TopicMode mode = mode_text == "writable" ? v1::TOPIC_MODE_WRITABLE : v1::TOPIC_MODE_READ_ONLY;
  const client::Result<v1::Topic> topic = sink->SetMode(found.topic(), mode, std::nullopt);
  if (!topic.ok()) return session.Fail(topic.error());
  // A topic at epoch 0 never had another mode.
  if (topic->mode_epoch() != 0) {
    if (const client::Result<std::vector<int64_t>> ends = sink->Barrier(*topic); !ends.ok()) {
      session.Say("the mode is set, but not every partition has confirmed it; run the command again");
      return session.Fail(ends.error());
    }
  }
  v1::SetTopicModeResponse response;
  *response.mutable_topic() = *topic;
  if (session.json()) session.PrintJson(response);
  session.Say("topic " + name + " is " + mode_text);
  return kExitOk;
}

}  // namespace flotilla::cli
