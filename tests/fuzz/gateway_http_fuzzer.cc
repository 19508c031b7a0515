// Arbitrary bytes as the requests of one HTTP connection, through the parser and all routes. The cluster has empty topics, and answers
// every call with an empty message.
#include <memory>
#include <stop_token>
#include <string>
#include <utility>

#include "client/gateway/http/cluster_authenticator.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/http/request_parser.h"
#include "client/gateway/http/router.h"
#include "flotilla/v1/security.pb.h"
#include "tests/fuzz/fuzz.h"

using namespace flotilla;
using namespace flotilla::gateway;
using namespace flotilla::gateway::web;

namespace {

class EmptyCluster final : public Backend {
 public:
  Task<client::Result<Bytes>> CallRaw(Caller& caller, const RawRequest& request, const CallOptions& /*options*/) override {
    CHECK(!caller.address.empty());
    if (request.method.ends_with("/Authenticate")) {
      v1::AuthenticateResponse login;
      login.set_user("ann");
      co_return Bytes(login.SerializeAsString());
    }
    CHECK(!caller.user.empty()) << "a call ran as the gateway";
    co_return Bytes();
  }
  Task<client::Result<TopicPointer>> Describe(Caller& caller, std::string name) override {
    CHECK(!caller.user.empty());
    const auto topic = std::make_shared<v1::TopicMetadata>();
    topic->mutable_topic()->mutable_topic()->set_name(name);
    topic->add_partitions()->set_partition(0);
    topic->add_partitions()->set_partition(1);
    co_return TopicPointer(topic);
  }
  Task<void> Read(Caller& caller, std::span<PartitionRead> reads, LongPoll /*poll*/) override {
    CHECK(!caller.user.empty());
    for (PartitionRead& read : reads) read.result = {};
    co_return;
  }
  std::string LeaderOf(std::string_view /*topic*/, int32_t /*partition*/) const override { return ""; }
};

// A client that leaves as soon as a stream begins.
struct CheckingWriter final : ResponseWriter {
  Task<bool> Send(Response response) override {
    CHECK(!std::exchange(responded, true));
    CHECK(response.status >= 200 && response.status < 600);
    if (response.status >= 400) CHECK(response.body.view().starts_with("{\"code\":\""));
    co_return true;
  }
  Task<bool> Begin(Response /*response*/) override {
    CHECK(!std::exchange(responded, true));
    gone.request_stop();
    co_return false;
  }
  Task<bool> Write(Bytes /*bytes*/) override { co_return false; }

  bool responded = false;
  std::stop_source gone;
};

}  // namespace

FLOTILLA_FUZZ(input) {
  const Settings settings{.read_only = input.size() % 7 == 0,
                          .cluster_uses_tls = true,
                          .cors_origins = {"https://app.example"},
                          .trusted_proxies = {"127.0.0.1"},
                          .base_path = "/base",
                          .header_bytes_max = 1024,
                          .body_bytes_max = 2048,
                          .request_timeout = std::chrono::milliseconds(5)};
  EventLoop loop;
  EmptyCluster cluster;
  MemoryBudget memory(settings.response_memory_bytes);
  ClusterAuthenticator authenticator(loop, settings, cluster);
  SchemaService schemas(loop, cluster, {}, settings.request_timeout);
  const Services services{.loop = loop, .settings = settings, .backend = cluster, .schemas = schemas, .response_memory = memory};
  Router router(services, authenticator);

  for (std::string rest(input); !rest.empty();) {
    RequestParser parser(settings);
    client::Error error = parser.Feed(rest);
    if (error.ok() && parser.has_head()) error = parser.Feed(rest);
    if (error.ok() && !parser.done()) break;
    Request& request = parser.request();
    request.peer = {.host = "127.0.0.1", .port = 1};
    CheckingWriter writer;
    RunUntilDone(loop, error.ok() ? router.Handle(request, writer, writer.gone.get_token()) : router.Refuse(request, writer, error));
    CHECK(writer.responded);
    if (!error.ok()) break;
  }
  RunUntilDone(loop, router.Drain());
  RunUntilDone(loop, schemas.Drain());
  CHECK_EQ(memory.used_bytes(), size_t{0});
}
