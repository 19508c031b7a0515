// The handlers for topics, configs, replicas, quotas and credentials. Most requests are a list of items, and each item succeeds or fails by
// itself.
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

void RegisterTopicHandlers(DispatchTable& table);       // topic_handlers.cc
void RegisterConfigHandlers(DispatchTable& table);      // config_handlers.cc
void RegisterReplicaHandlers(DispatchTable& table);     // replica_handlers.cc
void RegisterQuotaHandlers(DispatchTable& table);       // quota_handlers.cc
void RegisterCredentialHandlers(DispatchTable& table);  // credential_handlers.cc

// The items of one request that are served concurrently.
inline constexpr size_t kAdminItemsInFlightMax = 16;

// Sets the error of an item's response. Does nothing for OK.
template <typename ItemResponse>
void SetItemError(ItemResponse& response, wire::ErrorCode code, std::string_view message) {
  if (code == wire::ErrorCode::kNone) return;
  response.error_code = code;
  response.error_message = std::string(message);
}

// Calls a method that lists, and merges all its pages into `all`. The arguments outlive the task.
template <typename Request, typename Response>
Task<client::Error> CallForAllPages(Context& context, Request& request, Response& all) {
  constexpr int32_t kPageSizeMax = 1'000;
  request.set_page_size(kPageSizeMax);
  while (true) {
    Response page;
    const client::Error error = co_await context.Call(request, page);
    all.MergeFrom(page);
    if (!error.ok() || page.next_page_token().empty()) co_return error;
    request.set_page_token(page.next_page_token());
  }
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
