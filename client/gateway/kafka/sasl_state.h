// What a connection remembers between SASL requests.
#pragma once

#include <string>

namespace flotilla::gateway::kafka {

struct SaslState {
  // From SaslHandshake. "": there was none.
  std::string mechanism;
  // The first round of SCRAM, which the second round repeats to the cluster.
  std::string client_first;
  std::string server_first;
};

}  // namespace flotilla::gateway::kafka
