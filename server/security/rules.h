// What each call of clients takes: the table in rules.cc. A call without a rule is refused, and a test finds it. Pure.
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

namespace flotilla::security {

// What a call is like.
enum Trait : uint16_t {
  kOpen = 1U << 0U,         // for callers that are no user, too
  kSecret = 1U << 1U,       // its answer is a secret: over TLS only
  kIdentity = 1U << 2U,     // it takes a user in every mode
  kChange = 1U << 3U,       // it stands in the audit log
  kUnthrottled = 1U << 4U,  // no quota slows it
  kIn = 1U << 5U,           // its requests count as bytes in
  kOut = 1U << 6U,          // its answers count as bytes out
  kStream = 1U << 7U,       // it may be open when permissions come into force
  kForNodes = 1U << 8U,     // a node's certificate is enough: what an upgrade of the package asks
};

// How the text of a field names resources.
enum class Form : uint8_t {
  kName,
  kPattern,  // a name, or a prefix and "*"
  kDeleted,  // a deleted topic, whose id may stand in the place of its name
  kPrefix,   // all that begin with it
  kRoot,     // any in the path's first part
};

// What is needed when the request leaves a field out.
enum class Absent : uint8_t { kAll, kSome, kCluster, kNothing };

struct Term {
  Action action = {};  // none: the rule has no further term
  Kind kind = Kind::kCluster;
  // The way to a string or TopicRef of the request, "items.topic". Empty: it is always absent.
  std::string_view field = {};
  Absent absent = Absent::kAll;
  Form form = Form::kName;
};

struct Rule {
  std::string_view call;  // "AdminService/DeleteTopic"
  unsigned traits = 0;
  // All of them are needed. None: any user may call, and is shown what it may see.
  std::array<Term, 3> terms = {};
  bool Has(Trait trait) const { return (traits & trait) != 0; }
};

// By "/package.Service/Method", whatever the package is: nodes pass some calls on under their own. Null: there is none.
const Rule* FindRule(std::string_view method);

// CORRUPT_MESSAGE, LIMIT_EXCEEDED.
Result<std::set<Need>> NeedsOf(const metadata::Image& image, const Rule& rule, std::string_view request);

// A request as the audit log tells it.
struct RequestText {
  std::string text;  // without a password
  bool had_password = false;
  bool validate_only = false;
};
RequestText TextOf(const Rule& rule, std::string_view request);

}  // namespace flotilla::security
