#include "server/rpc/library_log.h"

#include <glog/logging.h>
#include <grpc/support/log.h>

#include <string_view>

namespace flotilla::rpc {
namespace {

void Write(gpr_log_func_args* args) {
  const std::string_view file = args->file;
  const std::string_view file_name = file.substr(file.rfind('/') + 1);
  const bool of_a_handshake = std::string_view(args->message).contains("Handshake failed");
  if (args->severity != GPR_LOG_SEVERITY_ERROR) {
    LOG(INFO) << "grpc " << file_name << ':' << args->line << ' ' << args->message;
  } else if (of_a_handshake) {
    LOG_EVERY_T(WARNING, 10) << "tls_handshake_failed reason=\"" << args->message << "\"; other failures in the last 10 s are not logged";
  } else {
    LOG(ERROR) << "grpc " << file_name << ':' << args->line << ' ' << args->message;
  }
}

}  // namespace

void TakeLibraryLog() { gpr_set_log_function(&Write); }

}  // namespace flotilla::rpc
