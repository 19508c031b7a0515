#include "server/rpc/client/call_input.h"

#include <google/protobuf/message_lite.h>
#include <grpc/grpc_security_constants.h>
#include <grpcpp/security/auth_context.h>
#include <grpcpp/support/proto_buffer_reader.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/broker/data/produce_split.h"
#include "server/errors/refusal.h"
#include "storage/base/hand_over.h"
#include "storage/tls/certificate.h"

namespace flotilla::rpc::client {
namespace {

constexpr char kRequireLeader[] = "flotilla-require-leader";
constexpr char kRack[] = "flotilla-rack";
constexpr char kCrossesRacks[] = "flotilla-crosses-racks";
constexpr char kAuthorization[] = "authorization";
constexpr char kThrottleTrailer[] = "flotilla-throttle-ms";
constexpr std::pair<const char*, const char*> kCertificateParts[] = {{"cn:", GRPC_X509_CN_PROPERTY_NAME},
                                                                     {"subject:", GRPC_X509_SUBJECT_PROPERTY_NAME},
                                                                     {"dns:", GRPC_PEER_DNS_PROPERTY_NAME},
                                                                     {"uri:", GRPC_PEER_URI_PROPERTY_NAME},
                                                                     {"email:", GRPC_PEER_EMAIL_PROPERTY_NAME}};

MonotonicTime DeadlineOf(const Edge& edge, const grpc::CallbackServerContext& context) {
  const MonotonicTime now = edge.clock.Now();
  const auto deadline = context.deadline();
  if (deadline == std::chrono::system_clock::time_point::max()) return now + edge.options.default_deadline;
  // gRPC tells it by the system's clock, into which it has just converted it: what is left is right whatever that clock does.
  return now + std::chrono::duration_cast<Duration>(deadline - std::chrono::system_clock::now());
}

// Reading does not change the buffer: its slices are peeked at.
grpc::ProtoBufferReader ReaderOf(const grpc::ByteBuffer& received) {
  return grpc::ProtoBufferReader(const_cast<grpc::ByteBuffer*>(&received));
}

template <typename T>
Result<T> Counted(Edge& edge, Result<T> result) {
  if (!result.ok()) {
    edge.Rejected(result.status().reason() == Reason::kLimitExceeded ? Rejection::kTooLarge : Rejection::kCorrupt);
  }
  return result;
}

// Repeated values are joined with commas, as in HTTP, so that none of them is silently ignored.
std::optional<std::string> MetadataValue(const grpc::CallbackServerContext& context, const char* key) {
  std::optional<std::string> joined;
  for (auto [entry, end] = context.client_metadata().equal_range(key); entry != end; ++entry) {
    (joined ? joined->append(",") : joined.emplace()).append(entry->second.data(), entry->second.size());
  }
  return joined;
}

// Takes the name of nodes out of `names` when the nodes' own authority does not vouch for the certificate.
const CertificateCheck& ChooseCheck(const ClientServerOptions& options, const grpc::AuthContext& shown, std::vector<std::string>* names) {
  if (!options.node_check) return options.check;
  const std::string node_name = "dns:" + std::string(tls::kNodeName);
  if (std::find(names->begin(), names->end(), node_name) == names->end()) return options.check;
  if (options.node_check(shown).ok()) return options.node_check;
  std::erase(*names, node_name);
  return options.check;
}

}  // namespace

std::unique_ptr<security::CallContext> NewCallContext(const Edge& edge, const MethodCounters& counters,
                                                      const grpc::CallbackServerContext& context) {
  security::CallInfo call_info{.method = counters.method(), .address = context.peer()};
  call_info.impersonation = {.address = MetadataValue(context, security::kForAddress),
                             .user = MetadataValue(context, security::kForUser),
                             .credential_id = MetadataValue(context, security::kForCredential)};
  call_info.registry_change = MetadataValue(context, security::kRegistryChange);
  const std::shared_ptr<const grpc::AuthContext> shown = context.auth_context();
  const std::vector<grpc::string_ref> transport = shown->FindPropertyValues(GRPC_TRANSPORT_SECURITY_TYPE_PROPERTY_NAME);
  call_info.encrypted = !transport.empty() && transport.front() == GRPC_SSL_TRANSPORT_SECURITY_TYPE;
  if (!call_info.encrypted) return edge.api.NewCallContext(std::move(call_info));
  if (const auto found = context.client_metadata().find(kAuthorization); found != context.client_metadata().end()) {
    call_info.authorization.assign(found->second.data(), found->second.size());
  }
  for (const auto& [part, property] : kCertificateParts) {
    for (const grpc::string_ref& name : shown->FindPropertyValues(property))
      call_info.certificate.push_back(part + std::string(name.data(), name.size()));
  }
  const CertificateCheck& check = ChooseCheck(edge.options, *shown, &call_info.certificate);
  if (check) call_info.check_certificate = [&check, shown] { return check(*shown); };
  return edge.api.NewCallContext(std::move(call_info));
}

void ReportThrottleTime(const security::CallContext& call_context, grpc::CallbackServerContext* context) {
  const auto slowed = std::chrono::ceil<std::chrono::milliseconds>(call_context.slowed());
  if (slowed.count() > 0) context->AddTrailingMetadata(kThrottleTrailer, std::to_string(slowed.count()));
}

broker::Caller CallerOf(const Edge& edge, grpc::CallbackServerContext& context, const security::CallContext& call_context) {
  broker::Caller caller;
  caller.principal = call_context.principal();
  caller.address = call_context.client_address().value_or(context.peer());
  caller.deadline = DeadlineOf(edge, context);
  const auto found = context.client_metadata().find(kRequireLeader);
  caller.require_leader = found != context.client_metadata().end() && found->second == "1";
  caller.rack = broker::RackOfCaller(MetadataValue(context, kRack).value_or(""));
  caller.crosses_racks = MetadataValue(context, kCrossesRacks).has_value();
  return caller;
}

Status Parse(Edge& edge, const grpc::ByteBuffer& received, google::protobuf::MessageLite* request) {
  if (Status status = CheckRequestBytes(received.Length()); !status.ok()) {
    edge.Rejected(Rejection::kTooLarge);
    return status;
  }
  const Unwatched reading;
  grpc::ProtoBufferReader in = ReaderOf(received);
  if (in.status().ok() && request->ParseFromZeroCopyStream(&in)) return {};
  edge.Rejected(Rejection::kCorrupt);
  return Status(Reason::kCorruptMessage,
                "the request does not decode as " + request->GetTypeName() + "; check that the client uses Flotilla's .proto files");
}

Result<RawProduce> ReadProduce(Edge& edge, const grpc::ByteBuffer& received) {
  const Unwatched reading;
  grpc::ProtoBufferReader in = ReaderOf(received);
  return Counted(edge, ReadProduceRequest(in, received.Length()));
}

Result<RawStreamRequest> ReadStreamRequest(Edge& edge, const grpc::ByteBuffer& received) {
  const Unwatched reading;
  grpc::ProtoBufferReader in = ReaderOf(received);
  return Counted(edge, ReadProduceStreamRequest(in, received.Length()));
}

Status AuthorizeProduce(Edge& edge, const RawProduce& request, security::CallContext& call_context) {
  if (!request.refusal.ok()) return request.refusal;
  const security::NamedTopic topic{.name = request.topic.name, .id = request.topic.topic_id};
  FLOTILLA_RETURN_IF_ERROR(edge.Judged(call_context.AuthorizeTopic(security::Action::kWrite, topic)));
  // A condition on a key that fails is answered with the key's record.
  const bool reads = std::any_of(request.items.begin(), request.items.end(),
                                 [](const RawItem& item) { return item.expected_key_offset || item.expected_key_absent; });
  return reads ? edge.Judged(call_context.AuthorizeTopic(security::Action::kRead, topic)) : Status();
}

bool NeedsNewerMetadata(const Edge& edge, const RawProduce& request) {
  const metadata::Shared<metadata::Image> image = edge.api.metadata();
  return image != nullptr && request.refusal.ok() && broker::NamesWhatIsNotThere(request, *image);
}

Result<broker::ProduceCommand> Prepare(Edge& edge, RawProduce request) {
  thread_local broker::ProduceSplitter splitter(edge.NextSeed());
  if (!request.refusal.ok()) return request.refusal;
  const metadata::Shared<metadata::Image> image = edge.api.metadata();
  if (image == nullptr) {
    edge.Rejected(Rejection::kNotInitialized);
    return Refuse(Refusal::kNotInitialized, "this node is in no cluster yet; call ClusterService.InitCluster once, or wait");
  }
  return splitter.Split(std::move(request), *image);
}

}  // namespace flotilla::rpc::client
