#include "client/cli/account_text.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "client/cli/exit_codes.h"
#include "client/copy/holes.h"

namespace flotilla::cli {

nlohmann::ordered_json HolesJson(const std::vector<copy::TopicHole>& holes) {
  nlohmann::ordered_json list = nlohmann::ordered_json::array();
  for (const copy::TopicHole& one : holes) {
    list.push_back({{"topic", one.topic},
                    {"partition", one.hole.partition()},
                    {"first_offset", one.hole.first_offset()},
                    {"end_offset", one.hole.end_offset()},
                    {"kind", v1::CopyHoleKind_Name(one.hole.kind())},
                    {"accepted", one.hole.accepted()}});
  }
  return list;
}

int EndWithAccount(Session& session, const copy::Account& account, const Incomplete& incomplete) {
  constexpr size_t kLossesShownMax = 20;
  const std::vector<std::string> losses = account.Losses();
  if (losses.empty()) return kExitOk;
  std::string message = incomplete.summary + ":";
  for (size_t i = 0; i < std::min(losses.size(), kLossesShownMax); ++i) message += "\n  " + losses[i];
  if (losses.size() > kLossesShownMax) message += "\n  and " + std::to_string(losses.size() - kLossesShownMax) + " more";
  session.Fail(client::Error(client::ErrorCode::kDataLoss, incomplete.reason, client::Retry::kNever, message));
  return incomplete.exit_code;
}

}  // namespace flotilla::cli
