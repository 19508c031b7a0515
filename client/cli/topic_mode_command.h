// `topic set-mode`, and the mode in the output of the other topic commands.
#pragma once

#include <string>

#include "client/cli/session.h"
#include "flotilla/v1/metadata.pb.h"

namespace flotilla::cli {

bool IsWritable(const v1::Topic& topic);
// "writable", "read-only" or "copy".
std::string TopicModeText(const v1::Topic& topic);
// Prints where the topic's records come from, if it is or was a copy.
void PrintCopyOrigin(Session& session, const v1::Topic& topic);

// Sets the mode, and waits until every partition enforces it. Returns the exit code.
int SetTopicMode(Session& session, const std::string& name, const std::string& mode_text);

}  // namespace flotilla::cli
