#include "client/gateway/http/api_methods.h"

#include <glog/logging.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <array>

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

constexpr std::array<std::string_view, 4> kReadingVerbs = {"Get", "List", "Describe", "Check"};
// ExportQueue returns offsets and counts. ExportAccess is not listed, because it returns hashed secrets.
constexpr std::array<std::string_view, 6> kReadingMethods = {"Fetch", "Lookup", "Scan", "Range", "Login", "ExportQueue"};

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

// "Check" is the verb of CheckAccess, but not of Checkpoint.
std::string_view VerbOf(std::string_view name) { return name.substr(0, name.find_first_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ", 1)); }

bool HasNonDefault(const google::protobuf::Message& message, const std::string& name) {
  const google::protobuf::FieldDescriptor* field = message.GetDescriptor()->FindFieldByName(name);
  if (field == nullptr || field->is_repeated()) return false;
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  if (field->type() == google::protobuf::FieldDescriptor::TYPE_BOOL) return reflection.GetBool(message, field);
  return field->type() == google::protobuf::FieldDescriptor::TYPE_STRING && !reflection.GetString(message, field).empty();
}

}  // namespace

const std::vector<const ApiMethod*>& ApiMethods() {
  static const std::vector<const ApiMethod*> kMethods = ListApiMethods();
  return kMethods;
}

const ApiMethod* FindApiMethod(std::string_view service, std::string_view method) {
  for (const ApiMethod* one : ApiMethods()) {
    if (one->name() == method && one->service()->full_name() == service) return one;
  }
  return nullptr;
}

std::string PathOf(const ApiMethod& method) { return "/" + method.service()->full_name() + "/" + method.name(); }

bool IsServed(const ApiMethod& method) {
  return !method.client_streaming() && !method.server_streaming() && method.name() != "Authenticate" && method.name() != "LoginScram";
}

bool IsReadOnly(const ApiMethod& method, const google::protobuf::Message& request) {
  const std::string_view name = method.name();
  return std::ranges::count(kReadingVerbs, VerbOf(name)) > 0 || std::ranges::count(kReadingMethods, name) > 0 ||
         HasNonDefault(request, "validate_only");
}

bool IsIdempotent(const ApiMethod& method, const google::protobuf::Message& request) {
  return IsReadOnly(method, request) || HasNonDefault(request, "request_id");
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
