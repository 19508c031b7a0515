// Watches keys of the key-value store: every change once and in order, across broker failures.
//
//   v1::WatchRequest request;
//   request.set_prefix("/billing/settings/");
//   request.set_with_state(true);
//   KeyWatch watch(client, request);
//   for (auto news = watch.Next(); news.ok(); news = watch.Next()) Apply(*news);
//
// One thread at a time.
#pragma once

#include <memory>
#include <string>

#include "client/cpp/client.h"
#include "flotilla/v1/coordination.pb.h"

namespace flotilla::client {

class KeyWatch {
 public:
  // `client` outlives this. Nothing is watched before the first Next.
  KeyWatch(Client& client, v1::WatchRequest request);
  ~KeyWatch();
  KeyWatch(const KeyWatch&) = delete;
  KeyWatch& operator=(const KeyWatch&) = delete;

  // The next message; an empty one if none came within `wait`. Fails when the request is rejected, or when no broker has served it for the
  // client's call_timeout. A later call resumes the watch.
  Result<v1::WatchResponse> Next(Duration wait = std::chrono::seconds(1));

 private:
  class Inbox;

  Error Open();

  Client& client_;
  v1::WatchRequest request_;
  std::string address_;
  std::shared_ptr<Inbox> inbox_;
  std::shared_ptr<Stream> stream_;
  // How long Next has waited without a message, on any stream.
  Duration unserved_for_{};
};

}  // namespace flotilla::client
