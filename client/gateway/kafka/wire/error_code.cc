#include "client/gateway/kafka/wire/error_code.h"

#include <ostream>

namespace flotilla::gateway::wire {

std::string_view ErrorName(ErrorCode code) {
  switch (code) {
#define FLOTILLA_KAFKA_ERROR_CASE(constant, number, name) \
  case ErrorCode::constant: return (name);
    FLOTILLA_KAFKA_ERROR_CODES(FLOTILLA_KAFKA_ERROR_CASE)
#undef FLOTILLA_KAFKA_ERROR_CASE
  }
  return "UNKNOWN";
}

std::ostream& operator<<(std::ostream& out, ErrorCode code) { return out << ErrorName(code); }

}  // namespace flotilla::gateway::wire
