// Creates system/coordinators on the metadata leader, when the first call needs it (coordinators/coordinator_router.h).
#pragma once

#include "server/broker/routing/call_board.h"
#include "server/broker/service/decisions.h"

namespace flotilla::broker {

// References outlive the board's calls.
void RegisterMakeCoordinators(CallBoard& board, Decisions& decisions, const metadata::MetadataMachine& machine);

}  // namespace flotilla::broker
