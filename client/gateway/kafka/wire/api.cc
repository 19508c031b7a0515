#include "client/gateway/kafka/wire/api.h"

namespace flotilla::gateway::wire {
namespace {

#define FLOTILLA_KAFKA_API_ROW(name, key, min, max, flexible) MessageTraits<name##Request>::kApi,
constexpr Api kApis[] = {FLOTILLA_KAFKA_APIS(FLOTILLA_KAFKA_API_ROW)};
#undef FLOTILLA_KAFKA_API_ROW

}  // namespace

std::span<const Api> Apis() { return kApis; }

const Api* FindApi(ApiKey key) {
  for (const Api& api : kApis) {
    if (api.key == key) return &api;
  }
  return nullptr;
}

}  // namespace flotilla::gateway::wire
