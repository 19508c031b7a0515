#include "proto/methods.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <algorithm>

#include "flotilla/v1/errors.pb.h"

namespace flotilla {
namespace {

using google::protobuf::Message;

const v1::MethodTraits& TraitsOf(const ApiMethod& method) { return method.options().GetExtension(v1::method_traits); }

bool IsSet(const Message& message, std::string_view path) {  // NOLINT(misc-no-recursion): bounded by the length of the path
  const size_t dot = path.find('.');
  const google::protobuf::FieldDescriptor* field = message.GetDescriptor()->FindFieldByName(std::string(path.substr(0, dot)));
  if (field == nullptr) return false;
  const google::protobuf::Reflection& fields = *message.GetReflection();
  if (dot == std::string_view::npos) return fields.HasField(message, field);
  const std::string_view rest = path.substr(dot + 1);
  if (!field->is_repeated()) return IsSet(fields.GetMessage(message, field), rest);
  for (int i = 0; i < fields.FieldSize(message, field); ++i) {
    if (!IsSet(fields.GetRepeatedMessage(message, field, i), rest)) return false;
  }
  return true;
}

}  // namespace

const ApiMethod* FindApiMethod(std::string_view path) {
  if (!path.starts_with("/flotilla.v1.")) return nullptr;
  std::string name(path.substr(1));
  std::ranges::replace(name, '/', '.');
  const ApiMethod* method = google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
  return method != nullptr && PathOf(*method) == path ? method : nullptr;
}

const ApiMethod* ApiMethodOf(const Message& request) {
  const google::protobuf::Descriptor* type = request.GetDescriptor();
  for (int i = 0; i < type->file()->service_count(); ++i) {
    const google::protobuf::ServiceDescriptor* service = type->file()->service(i);
    for (int j = 0; j < service->method_count(); ++j) {
      if (service->method(j)->input_type() == type) return service->method(j);
    }
  }
  return nullptr;
}

std::string PathOf(const ApiMethod& method) { return "/" + method.service()->full_name() + "/" + method.name(); }

bool NeedsNoCredentials(const ApiMethod& method) { return TraitsOf(method).anonymous(); }

bool IsReadOnly(const ApiMethod& method, const Message& request) {
  return TraitsOf(method).idempotency() == v1::IDEMPOTENCY_READ_ONLY || IsSet(request, "validate_only");
}

bool IsIdempotent(const ApiMethod& method, const Message& request) {
  return IsAlwaysIdempotent(method) ||
         std::ranges::any_of(TraitsOf(method).fields(), [&request](const std::string& path) { return IsSet(request, path); });
}

bool IsAlwaysIdempotent(const ApiMethod& method) {
  const v1::Idempotency idempotency = TraitsOf(method).idempotency();
  return idempotency == v1::IDEMPOTENCY_READ_ONLY || idempotency == v1::IDEMPOTENCY_ALWAYS;
}

}  // namespace flotilla
