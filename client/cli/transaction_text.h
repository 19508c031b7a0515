// Transactions as words, for the commands that show what holds readers back.
#pragma once

#include <cstdint>
#include <string>

#include "flotilla/v1/common.pb.h"

namespace flotilla::cli {

// "transaction 4096 (transactional id shop, user ann)".
std::string TransactionAndOwnerText(const v1::OpenTransaction& open);

// "last stable offset 17, held back by transaction 4096 (transactional id shop, user ann) for 3m00s".
std::string HeldBackText(const v1::OpenTransaction& open, int64_t now_ms);

}  // namespace flotilla::cli
