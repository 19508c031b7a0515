#include "client/gateway/http/openapi.h"

#include <glog/logging.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>

#include <map>
#include <string_view>
#include <vector>

#include "client/gateway/http/api_methods.h"
#include "client/gateway/http/console/console_files.h"
#include "client/gateway/http/records/record_routes.h"
#include "client/text/text.h"

namespace flotilla::gateway::web {
namespace {

using ProtoField = google::protobuf::FieldDescriptor;

// The server's URL is relative, so the document is right under any path.
constexpr std::string_view kOpenApiHead = R"({"openapi":"3.0.3",
"info":{"title":"Flotilla HTTP API","version":"v1",
 "description":"Plain routes for records, and every unary gRPC method as a Connect call. Descriptions name fields in snake_case."},
"servers":[{"url":"."}],
"security":[{"bearer":[]},{"basic":[]},{}],
)";

constexpr std::string_view kOpenApiOwnPaths = R"(
"/openapi.json":{"get":{"operationId":"getOpenApi","summary":"This document","security":[],
 "responses":{"200":{"description":"OK","content":{"application/json":{"schema":{"type":"object"}}}}}}},
"/api/session":{"get":{"operationId":"getSession","summary":"How to log in, who the caller is, and what it may do",
 "responses":{"default":{"$ref":"#/components/responses/Error"},"200":{"description":"Also without valid credentials",
  "content":{"application/json":{"schema":{"type":"object","properties":{
   "login":{"type":"string","enum":["none","password","link"]},"authenticated":{"type":"boolean"},"user":{"type":"string"},
   "permissions":{"type":"boolean"},"grants":{"type":"array","items":{"$ref":"#/components/schemas/flotilla.v1.Grant"}},
   "readOnly":{"type":"boolean"},"clusterName":{"type":"string"},"version":{"type":"string"}}}}}}}}},
"/api/link":{"post":{"operationId":"redeemLink","summary":"Exchanges the one-time link of flotilla console for a token","security":[],
 "requestBody":{"required":true,"content":{"application/json":{"schema":{"type":"object","properties":{"code":{"type":"string"}}}}}},
 "responses":{"default":{"$ref":"#/components/responses/Error"},"200":{"description":"OK",
  "content":{"application/json":{"schema":{"type":"object","properties":{"token":{"type":"string"}}}}}}}}})";

// Ends inside `schemas`.
constexpr std::string_view kOpenApiComponents = R"(
"components":{
"securitySchemes":{"bearer":{"type":"http","scheme":"bearer","description":"An API key, a token of Login, or an identity provider's token"},
 "basic":{"type":"http","scheme":"basic","description":"A user with its password or one of its API keys"}},
"responses":{"Error":{"description":"The request failed","content":{"application/json":{"schema":{"$ref":"#/components/schemas/Error"}}}}},
"schemas":{
"Error":{"type":"object","required":["code","message","reason","hint","retry"],"properties":{
 "code":{"type":"string"},"message":{"type":"string"},"reason":{"type":"string"},"hint":{"type":"string"},
 "retry":{"type":"string","enum":["safe","if_idempotent","never"]},
 "metadata":{"type":"object","additionalProperties":{"type":"string"}},
 "details":{"type":"array","items":{"type":"object","properties":{"type":{"type":"string"},"value":{"type":"string"}}}}}})";

// The comment before a message, field, enum, value or method in its .proto file.
template <typename Descriptor>
std::string CommentOf(const Descriptor& descriptor) {
  google::protobuf::SourceLocation location;
  if (!descriptor.GetSourceLocation(&location)) return "";
  // Each line begins with the space that followed the slashes.
  std::string comment;
  char previous = '\n';
  for (const char c : location.leading_comments + location.trailing_comments) {
    if (c != ' ' || previous != '\n') comment += c;
    previous = c;
  }
  return cli::TrimSpace(comment);
}

// `object` is a JSON object with at least one member.
std::string WithDescription(const std::string& object, const std::string& description) {
  if (description.empty()) return object;
  // OpenAPI 3.0 ignores the siblings of $ref.
  const std::string members = object.starts_with(R"({"$ref")") ? R"("allOf":[)" + object + "]}" : object.substr(1);
  return R"({"description":)" + JsonString(description) + "," + members;
}

// The schemas of messages and enums, by full name.
class SchemaSet {
 public:
  // Adds the type and all types that it uses, and returns a reference to it.
  std::string Refer(const google::protobuf::Descriptor& type) {
    if (schemas_.emplace(type.full_name(), "").second) {
      std::vector<std::string> properties;
      properties.reserve(static_cast<size_t>(type.field_count()));
      for (int i = 0; i < type.field_count(); ++i) {
        const ProtoField& field = *type.field(i);
        properties.push_back(JsonString(field.json_name()) + ":" + WithDescription(FieldSchema(field), CommentOf(field)));
      }
      schemas_[type.full_name()] =
          WithDescription(R"({"type":"object","properties":{)" + cli::JoinText(properties) + "}}", CommentOf(type));
    }
    return Reference(type.full_name());
  }

  // Each member begins with a comma.
  std::string Members() const {
    std::string members;
    for (const auto& [name, schema] : schemas_) members += ",\n" + JsonString(name) + ":" + schema;
    return members;
  }

 private:
  static std::string Reference(const std::string& name) { return R"({"$ref":"#/components/schemas/)" + name + "\"}"; }

  std::string ReferToEnum(const google::protobuf::EnumDescriptor& type) {
    std::string names;
    std::string description = CommentOf(type) + "\n";
    for (int i = 0; i < type.value_count(); ++i) {
      names += (i == 0 ? "" : ",") + JsonString(type.value(i)->name());
      description += "\n- `" + type.value(i)->name() + "`: " + CommentOf(*type.value(i));
    }
    schemas_[type.full_name()] = WithDescription(R"({"type":"string","enum":[)" + names + "]}", description);
    return Reference(type.full_name());
  }

  std::string FieldSchema(const ProtoField& field) {
    if (field.is_map()) return R"({"type":"object","additionalProperties":)" + ValueSchema(*field.message_type()->map_value()) + "}";
    return field.is_repeated() ? R"({"type":"array","items":)" + ValueSchema(field) + "}" : ValueSchema(field);
  }

  std::string ValueSchema(const ProtoField& field) {
    switch (field.cpp_type()) {
      case ProtoField::CPPTYPE_MESSAGE: return Refer(*field.message_type());
      case ProtoField::CPPTYPE_ENUM: return ReferToEnum(*field.enum_type());
      case ProtoField::CPPTYPE_BOOL: return R"({"type":"boolean"})";
      case ProtoField::CPPTYPE_INT32: return R"({"type":"integer","format":"int32"})";
      case ProtoField::CPPTYPE_UINT32: return R"({"type":"integer","format":"int64","minimum":0})";
      case ProtoField::CPPTYPE_INT64: return R"({"type":"string","format":"int64"})";
      case ProtoField::CPPTYPE_UINT64: return R"({"type":"string","format":"uint64"})";
      case ProtoField::CPPTYPE_FLOAT:
      case ProtoField::CPPTYPE_DOUBLE: return R"({"type":"number"})";
      case ProtoField::CPPTYPE_STRING: break;
    }
    return field.type() == ProtoField::TYPE_BYTES ? R"({"type":"string","format":"byte"})" : R"({"type":"string"})";
  }

  std::map<std::string, std::string> schemas_;
};

std::string ContentMember(const std::string& schema) {
  return R"("content":{"application/json":{"schema":)" + schema +
         R"(},"application/proto":{"schema":{"type":"string","format":"binary"}}})";
}

std::string CallPathMember(const ApiMethod& method, SchemaSet& schemas) {
  const std::string& service = method.service()->name();
  std::string member = JsonString(PathOf(method)) + R"(:{"post":{"operationId":)" + JsonString(service + "_" + method.name());
  member += R"(,"tags":[)" + JsonString(service) + R"(],"description":)" + JsonString(CommentOf(method)) + ",";
  member += R"("parameters":[{"name":"Connect-Timeout-Ms","in":"header","schema":{"type":"integer","minimum":1}}],)";
  member += R"("requestBody":{)" + ContentMember(schemas.Refer(*method.input_type())) + "},";
  member += R"("responses":{"default":{"$ref":"#/components/responses/Error"},"200":{"description":"OK",)";
  return member + ContentMember(schemas.Refer(*method.output_type())) + "}}}}";
}

}  // namespace

std::string OpenApiDocument() {
  const std::string record_paths = cli::TrimSpace(RecordRoutes::OpenApiPaths());
  std::vector<std::string> paths = {cli::TrimSpace(record_paths.substr(1, record_paths.size() - 2)), std::string(kOpenApiOwnPaths)};
  std::erase(paths, "");
  const std::string_view serialized = ApiDescriptorSet();
  google::protobuf::FileDescriptorSet files;
  CHECK(files.ParseFromArray(serialized.data(), static_cast<int>(serialized.size())));
  google::protobuf::DescriptorPool commented;
  for (const google::protobuf::FileDescriptorProto& file : files.file()) CHECK(commented.BuildFile(file) != nullptr) << file.name();
  SchemaSet schemas;
  schemas.Refer(*commented.FindMessageTypeByName("flotilla.v1.Grant"));
  for (const ApiMethod* method : ApiMethods()) {
    if (IsServed(*method)) paths.push_back(CallPathMember(*commented.FindMethodByName(method->full_name()), schemas));
  }
  return std::string(kOpenApiHead) + "\"paths\":{" + cli::JoinText(paths, ",\n") + "}," + std::string(kOpenApiComponents) +
         schemas.Members() + "}}}\n";
}

}  // namespace flotilla::gateway::web
