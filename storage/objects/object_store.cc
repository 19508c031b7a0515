#include "storage/objects/object_store.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

namespace flotilla::objects {
namespace {

constexpr char kFailureDetail[] = "failure";
constexpr std::array<std::string_view, 7> kFailureNames = {"transient",     "unavailable", "not_found", "denied",
                                                           "misconfigured", "rejected",    "archived"};

}  // namespace

Status StoreError(Failure failure, std::string message) {
  return Status(Reason::kStoreUnavailable, std::move(message)).With(kFailureDetail, std::string(kFailureNames.at(size_t(failure))));
}

std::optional<Failure> FailureOf(const Status& status) {
  const auto* name = std::ranges::find(kFailureNames, status.Detail(kFailureDetail).value_or(""));
  return name == kFailureNames.end() ? std::nullopt : std::optional(static_cast<Failure>(name - kFailureNames.begin()));
}

Status Prefixed(const Status& status, const std::string& where) {
  if (status.ok()) return status;
  Status prefixed(status.reason(), where + ": " + std::string(status.message()));
  for (auto& [name, value] : status.details()) prefixed = prefixed.With(std::move(name), std::move(value));
  return prefixed;
}

Status ObjectTooLarge(const std::string& name, size_t bytes_max) {
  return Status(Reason::kLimitExceeded, name + " is larger than " + std::to_string(bytes_max) + " bytes");
}

Status CheckObjectName(const std::string& name) {
  const std::string framed = "/" + name + "/";
  const bool valid = name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-/") == std::string::npos && !framed.contains("//") &&
                     !framed.contains("/.");
  return valid ? Status() : Status(Reason::kInvalidArgument, "'" + name + "' is not the name of an object");
}

}  // namespace flotilla::objects
