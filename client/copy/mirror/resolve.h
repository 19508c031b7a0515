// The operator's decisions about stopped topics. Each returns the names of the topics that it has changed.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "client/copy/mirror/promote.h"

namespace flotilla::copy {

// Accepts the holes of the topics that match. Changes nothing if a copy has a hole that cannot be accepted.
Result<std::vector<std::string>> ResolveByAccepting(Site& site, const std::vector<std::string>& patterns, const Confirmation& confirm);

// Deletes copies, so that the mirror creates them again. A pattern selects only stopped copies, and an exact name any copy.
Result<std::vector<std::string>> ResolveByRecopying(Site& site, const std::vector<std::string>& patterns, const Confirmation& confirm);

struct FailbackOptions {
  std::vector<std::string> topics;
  TransactionWait transactions;
  Confirmation confirm;
  // Backs up the sink's topics, and verifies the backup. Empty: a topic with records of its own is not replaced.
  std::function<Error(const std::vector<std::string>& topics)> save;
};

// Turns the former primary's topics, at the sink, into copies of the promoted ones, at the source.
Result<std::vector<std::string>> ResolveByFailback(const Link& link, const FailbackOptions& options);

}  // namespace flotilla::copy
