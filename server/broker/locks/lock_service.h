// How the calls of CoordinationService reach their coordinator.
#pragma once

#include <chrono>

#include "server/broker/coordinators/coordinator_router.h"
#include "server/feature_levels.h"

namespace flotilla::broker {

// A long poll is answered after this long at the latest, so a longer silence means that the coordinator is frozen.
inline constexpr Duration kLongPollTimeout = std::chrono::seconds(1);

// A session's TTL may be a few seconds, so the first attempt is short and the next one follows at once.
inline constexpr CoordinatorService kLockService{.client_prefix = "/flotilla.v1.CoordinationService/",
                                                 .peer_prefix = "/flotilla.internal.v1.PathService/",
                                                 .level = feature::kLocks.level,
                                                 .feature = "a lock, a fence or the key-value store",
                                                 .attempt_timeout = 2 * kLongPollTimeout,
                                                 .attempt_timeout_max = 2 * limits::kRepeatAfter,
                                                 .backoff = Duration::zero(),
                                                 .deadline_margin = Duration::zero(),
                                                 .keeps_unknown_outcome = true};

}  // namespace flotilla::broker
