// How every command that copies or verifies records reports its account.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "client/cli/session.h"
#include "client/copy/account.h"

namespace flotilla::cli {

nlohmann::ordered_json HolesJson(const std::vector<copy::TopicHole>& holes);

// How a command ends if its account has losses.
struct Incomplete {
  std::string summary;
  int exit_code = 0;
  std::string reason = "COPY_INCOMPLETE";
};
// Returns the exit code. Prints an error that lists the losses, if there are any.
int EndWithAccount(Session& session, const copy::Account& account, const Incomplete& incomplete);

}  // namespace flotilla::cli
