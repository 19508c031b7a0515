#include "client/gateway/http/api_methods.h"

#include <glog/logging.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/util/json_util.h>

#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/cluster.pb.h"
#include "flotilla/v1/consume.pb.h"
#include "flotilla/v1/coordination.pb.h"
#include "flotilla/v1/group.pb.h"
#include "flotilla/v1/produce.pb.h"
#include "flotilla/v1/queue.pb.h"
#include "flotilla/v1/security.pb.h"
#include "flotilla/v1/transaction.pb.h"

namespace flotilla::gateway::web {
namespace {

// One message of each file with services. Naming it also makes the linker keep the file's descriptors.
std::vector<const ApiMethod*> ListApiMethods() {
  std::vector<const ApiMethod*> methods;
  for (const google::protobuf::Descriptor* message :
       {v1::CreateTopicRequest::descriptor(), v1::GetHealthRequest::descriptor(), v1::FetchRequest::descriptor(),
        v1::LockRequest::descriptor(), v1::PollRequest::descriptor(), v1::ProduceRequest::descriptor(), v1::LoginRequest::descriptor(),
        v1::BeginRequest::descriptor(), v1::TakeRequest::descriptor()}) {
    for (int i = 0; i < message->file()->service_count(); ++i) {
      const google::protobuf::ServiceDescriptor* service = message->file()->service(i);
      for (int j = 0; j < service->method_count(); ++j) methods.push_back(service->method(j));
    }
  }
  return methods;
}

}  // namespace

const std::vector<const ApiMethod*>& ApiMethods() {
  static const std::vector<const ApiMethod*> kMethods = ListApiMethods();
  return kMethods;
}

bool IsServed(const ApiMethod& method) {
  return !method.client_streaming() && !method.server_streaming() && method.name() != "Authenticate" && method.name() != "LoginScram";
}

std::string ProtoJson(const google::protobuf::Message& message) {
  google::protobuf::util::JsonPrintOptions options;
  options.always_print_primitive_fields = true;
  std::string json;
  const auto status = google::protobuf::util::MessageToJsonString(message, &json, options);
  LOG_IF(ERROR, !status.ok()) << "cannot convert to JSON: type=" << message.GetTypeName() << " error=" << status.ToString();
  return json;
}

}  // namespace flotilla::gateway::web
