// The permissions that each client call requires: the table in rules.cc. A call without a rule is denied, and a test detects it. Pure.
//
//   const Rule* rule = FindRule("/flotilla.v1.AdminService/DeleteTopic");
//   Result<std::set<Need>> needs = NeedsOf(image, *rule, request);      // delete topic "orders"
#pragma once

#include <array>
#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "server/security/permission.h"

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace flotilla::security {

// Properties of a call.
enum Trait : uint16_t {
  kOpen = 1U << 0U,         // allowed without authentication
  kSecret = 1U << 1U,       // the request or the response contains a secret: TLS only
  kIdentity = 1U << 2U,     // requires a user in every auth mode
  kChange = 1U << 3U,       // recorded in the audit log
  kUnthrottled = 1U << 4U,  // never throttled
  kIn = 1U << 5U,           // its requests count as bytes in
  kOut = 1U << 6U,          // its responses count as bytes out
  kStream = 1U << 7U,       // may still be open when access control is enabled
  kForNodes = 1U << 8U,     // a node certificate is enough: a package upgrade makes this call
};

// How the text of a field names resources.
enum class Form : uint8_t {
  kName,
  kPattern,  // a name, or a prefix and "*"
  kDeleted,  // a deleted topic, by name or by id
  kPrefix,   // all that begin with it
  kRoot,     // any key under the path's first component
  // A topic, but only if the request sets or unsets its `dead_letters_of`, which decides who may read it.
  kDeadLettersOf,
};

// What is needed when the request leaves a field out.
enum class Absent : uint8_t { kAll, kSome, kCluster, kNothing };

struct Term {
  Action action = Action::kNone;  // kNone: the rule has no further term
  Kind kind = Kind::kCluster;
  // The field path to a string or TopicRef in the request, such as "items.topic". Empty: the field is always absent.
  std::string_view field = {};
  Absent absent = Absent::kAll;
  Form form = Form::kName;
  KafkaNeed kafka = {};

  // Kafka asks for this operation on the resource.
  constexpr Term InKafka(Action operation) const { return {action, kind, field, absent, form, {.operation = operation}}; }
  // In Kafka, this operation on the cluster is enough.
  constexpr Term OrOnCluster(Action operation) const {
    return {action, kind, field, absent, form, {.operation = kafka.operation, .on_cluster = operation}};
  }
};

struct Rule {
  std::string_view call;  // "AdminService/DeleteTopic"
  unsigned traits = 0;
  // All terms are required. Without terms any user may call, and the response is filtered by the user's grants.
  std::array<Term, 6> terms = {};  // NOLINT(bugprone-invalid-enum-default-initialization): Term has a default for each enum
  bool Has(Trait trait) const { return (traits & trait) != 0; }
};

// Looks up "/package.Service/Method" ignoring the package, because nodes forward some calls under an internal one. Null: no rule.
const Rule* FindRule(std::string_view method);

// CORRUPT_MESSAGE, LIMIT_EXCEEDED.
Result<std::set<Need>> NeedsOf(const metadata::Image& image, const Rule& rule, std::string_view request);
Result<std::set<Need>> NeedsOf(const metadata::Image& image, const Rule& rule, const google::protobuf::Message& request);

// A request as the audit log records it.
struct RequestText {
  std::string text;  // without a password or a hash
  bool had_password = false;
  bool validate_only = false;
};
RequestText TextOf(const Rule& rule, std::string_view request);

}  // namespace flotilla::security
