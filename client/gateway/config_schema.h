// The table of the gateway's settings.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "client/gateway/config.h"

namespace flotilla::gateway {

// Access to one field of a GatewayConfig.
struct SettingField {
  // The field's value when the table was made.
  std::string text;
  // INVALID_ARGUMENT says how to write the value.
  std::function<Status(std::string_view)> set;
  bool takes_list = false;
};

struct Setting {
  std::string_view name;  // "SECTION.KEY"
  SettingField field;
  std::string_view help;
};

// `target` outlives the result.
std::vector<Setting> SettingsOf(GatewayConfig& target);

}  // namespace flotilla::gateway
