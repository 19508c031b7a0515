// Confluent's REST API as a pure function of a registry's state. client/docs/schema-registry.md lists the routes. Any thread.
//
// The caller appends the reply's records if the topic has not changed, and only then sends the reply.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "client/schemas/registry/registry.h"

namespace flotilla::schemas {

struct ApiRequest {
  std::string method = "GET";
  std::vector<std::string> path;
  std::map<std::string, std::string, std::less<>> parameters = {};
  std::string body = {};
};

struct ApiReply {
  std::string body;
  std::vector<RegistryRecord> records = {};
};

enum class Right : uint8_t { kSee, kRegister, kAlter };

// What a user may do. The subject "" stands for the whole registry.
struct Access {
  using Question = std::pair<Right, std::string>;

  // Remembers a question that has no answer yet. A reply that needed one is void: get the answers, and repeat the request.
  bool Allows(Right right, const std::string& subject);

  bool allows_all = false;
  std::map<Question, bool> answers = {};
  std::set<Question> unanswered = {};
};

// The topic whose grants a subject follows: "orders" for "orders-value". Empty: it follows those of a path.
std::string_view TopicOfSubject(std::string_view subject);
std::string PathOfSubject(std::string_view subject);
// PERMISSION_DENIED, with the grant that is missing.
client::Error Denied(Right right, const std::string& subject);

// Whether a path that begins so belongs to the API.
bool IsRegistryPath(std::string_view first_segment);
client::Result<ApiReply> Answer(const Registry& registry, const ApiRequest& request, Access& access);

}  // namespace flotilla::schemas
