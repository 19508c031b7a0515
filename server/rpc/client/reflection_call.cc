#include <google/protobuf/descriptor.h>
#include <google/protobuf/descriptor.pb.h>

#include <set>
#include <string>
#include <vector>

#include "grpc/reflection/v1/reflection.pb.h"
#include "server/errors/refusal.h"
#include "server/rpc/client/call_input.h"
#include "server/rpc/client/small_call.h"
#include "server/rpc/client/standard_calls.h"

namespace flotilla::rpc::client {
namespace {

using google::protobuf::DescriptorPool;
using google::protobuf::FieldDescriptor;
using google::protobuf::FileDescriptor;
// v1alpha is the same on the wire.
using grpc::reflection::v1::ExtensionRequest;
using grpc::reflection::v1::FileDescriptorResponse;
using grpc::reflection::v1::ServerReflectionRequest;
using grpc::reflection::v1::ServerReflectionResponse;

// Answers from what is compiled into this program. Any thread.
class Describer {
 public:
  explicit Describer(const Edge& edge) : edge_(edge), pool_(*DescriptorPool::generated_pool()) {}

  ServerReflectionResponse Answer(const ServerReflectionRequest& request) const {
    ServerReflectionResponse response;
    response.set_valid_host(request.host());
    *response.mutable_original_request() = request;
    switch (request.message_request_case()) {
      case ServerReflectionRequest::kFileByFilename:
        PutFile(pool_.FindFileByName(request.file_by_filename()), "file " + Quoted(request.file_by_filename()), &response);
        break;
      case ServerReflectionRequest::kFileContainingSymbol:
        PutFile(pool_.FindFileContainingSymbol(request.file_containing_symbol()), "symbol " + Quoted(request.file_containing_symbol()),
                &response);
        break;
      case ServerReflectionRequest::kFileContainingExtension:
        PutFile(FileOf(request.file_containing_extension()), "such extension", &response);
        break;
      case ServerReflectionRequest::kAllExtensionNumbersOfType: PutExtensions(request.all_extension_numbers_of_type(), &response); break;
      case ServerReflectionRequest::kListServices:
        for (const std::string& name : edge_.services) response.mutable_list_services_response()->add_service()->set_name(name);
        break;
      case ServerReflectionRequest::MESSAGE_REQUEST_NOT_SET:
        PutError(grpc::StatusCode::INVALID_ARGUMENT, "the request asks nothing that is known here", &response);
        break;
    }
    return response;
  }

 private:
  static void PutError(grpc::StatusCode code, const std::string& text, ServerReflectionResponse* response) {
    response->mutable_error_response()->set_error_code(code);
    response->mutable_error_response()->set_error_message(text);
  }

  // Adds the file, followed by its transitive imports.
  static void PutFile(const FileDescriptor* file, const std::string& what, ServerReflectionResponse* response) {
    if (file == nullptr) return PutError(grpc::StatusCode::NOT_FOUND, "this node describes no " + what, response);
    std::vector<const FileDescriptor*> files = {file};
    std::set<const FileDescriptor*> seen = {file};
    for (size_t i = 0; i < files.size(); ++i) {
      google::protobuf::FileDescriptorProto proto;
      files[i]->CopyTo(&proto);
      response->mutable_file_descriptor_response()->add_file_descriptor_proto(proto.SerializeAsString());
      for (int j = 0; j < files[i]->dependency_count(); ++j) {
        if (seen.insert(files[i]->dependency(j)).second) files.push_back(files[i]->dependency(j));
      }
    }
  }

  const FileDescriptor* FileOf(const ExtensionRequest& wanted) const {
    const auto* message = pool_.FindMessageTypeByName(wanted.containing_type());
    const auto* extension = message == nullptr ? nullptr : pool_.FindExtensionByNumber(message, wanted.extension_number());
    return extension == nullptr ? nullptr : extension->file();
  }

  void PutExtensions(const std::string& type, ServerReflectionResponse* response) const {
    const auto* message = pool_.FindMessageTypeByName(type);
    if (message == nullptr) return PutError(grpc::StatusCode::NOT_FOUND, "this node describes no message " + Quoted(type), response);
    std::vector<const FieldDescriptor*> extensions;
    pool_.FindAllExtensions(message, &extensions);
    response->mutable_all_extension_numbers_response()->set_base_type_name(type);
    for (const FieldDescriptor* extension : extensions) {
      response->mutable_all_extension_numbers_response()->add_extension_number(extension->number());
    }
  }

  const Edge& edge_;
  const DescriptorPool& pool_;
};

class ReflectionCall final : public SmallCall {
 public:
  ReflectionCall(Edge& edge, MethodCounters& counters, grpc::CallbackServerContext* context)
      : SmallCall(Kind::kTalk, edge, counters, context) {}

 private:
  Status Take(const grpc::ByteBuffer& received) override {
    ServerReflectionRequest request;
    FLOTILLA_RETURN_IF_ERROR(Parse(edge_, received, &request));
    answer_ = Describer(edge_).Answer(request);
    return {};
  }
  void Answer() override { Write(answer_); }
  void Answered() override { Read(); }

  ServerReflectionResponse answer_;
};

}  // namespace

BytesStream* StartReflection(Edge& edge, MethodCounters& counters, grpc::CallbackServerContext* context) {
  return StartSmallCall<ReflectionCall>(edge, counters, context);
}

}  // namespace flotilla::rpc::client
