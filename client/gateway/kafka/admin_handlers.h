// The handlers for topics and configs. Each request is a list of items, and each item succeeds or fails by itself.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/gateway/kafka/dispatch_table.h"
#include "client/gateway/kafka/errors.h"

namespace flotilla::gateway::kafka {

void RegisterTopicHandlers(DispatchTable& table);   // topic_handlers.cc
void RegisterConfigHandlers(DispatchTable& table);  // config_handlers.cc

// The items of one request that are served concurrently.
inline constexpr size_t kAdminItemsInFlightMax = 16;

// Sets the error of an item's response. Does nothing for OK.
template <typename ItemResponse>
void SetItemError(ItemResponse& response, wire::ErrorCode code, std::string_view message) {
  if (code == wire::ErrorCode::kNone) return;
  response.error_code = code;
  response.error_message = std::string(message);
}

template <typename Item>
struct AdminItem {
  const Item* item = nullptr;  // its first occurrence
  // The request names the same topic or resource again. Kafka refuses to change it then.
  bool repeated = false;
};

template <typename ItemResponse>
Task<ItemResponse> ServeUnlessCancelled(Context& context, Task<ItemResponse> serve) {
  EventLoop& loop = context.loop();
  co_await Yield(loop);  // items that the gateway refuses never suspend
  if (context.caller().stop.stop_requested()) co_return ItemResponse();
  co_return co_await serve;
}

// Serves each distinct item once, and returns the responses in the order of the request. `context` and `items` outlive the task, and
// so does `request`, which is passed on to `serve`.
template <typename Request, typename Item, typename ItemResponse>
Task<std::vector<ItemResponse>> ServeItems(Context& context, const Request& request, const std::vector<Item>& items,
                                           std::string (*key_of)(const Item&),
                                           Task<ItemResponse> (*serve)(Context&, const Request&, const Item&, bool repeated)) {
  std::vector<AdminItem<Item>> distinct;
  std::map<std::string, size_t> positions;
  for (const Item& item : items) {
    const auto position = positions.emplace(key_of(item), distinct.size());
    if (position.second) distinct.emplace_back().item = &item;
    distinct[position.first->second].repeated = !position.second;
  }

  const auto all = MapConcurrently<ItemResponse>(distinct.size(), kAdminItemsInFlightMax, [&](size_t i) {
    return ServeUnlessCancelled(context, serve(context, request, *distinct[i].item, distinct[i].repeated));
  });
  co_return co_await all;
}

}  // namespace flotilla::gateway::kafka
