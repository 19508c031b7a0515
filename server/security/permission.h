// The one place that decides whether a user may do something. Pure.
//
//   const Verdict verdict = Judge(image, "alice", {.action = Action::kRead, .kind = Kind::kTopic, .name = "orders"});
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/metadata/image.h"
#include "server/metadata/records.h"
#include "server/security/call_context.h"

namespace flotilla::security {

using metadata::record::Subject;
using metadata::record::SubjectGrant;

inline constexpr std::string_view kEverybody = "*";
inline constexpr std::string_view kRolePrefix = "role:";
// Names that no user can have: a caller that is no user; one with a node's certificate; all that are not told apart.
inline constexpr std::string_view kNobody = "(nobody)";
inline constexpr std::string_view kNode = "(node)";
inline constexpr std::string_view kOthers = "(others)";

// With the numbers of flotilla.v1.AuthMode and ResourceKind.
enum class Mode : uint8_t { kOff = 1, kTrial, kOn };
enum class Kind : uint8_t { kTopic = 1, kGroup, kCluster, kUser, kPath };

// Which resources a name stands for.
enum class Extent : uint8_t {
  kOne,
  kAll,   // all that begin with it
  kSome,  // at least one that begins with it
};

struct Need {
  Action action = Action::kAdmin;
  Kind kind = Kind::kCluster;
  std::string name = {};
  Extent extent = Extent::kOne;
  // The request named a topic by this id: a refusal must not tell the name.
  std::string topic_id = {};
  auto operator<=>(const Need&) const = default;
};

struct Verdict {
  bool allowed = false;
  // The grant that decides, and whose it is; they live as long as the image. Null: none does.
  const Subject* subject = nullptr;
  const SubjectGrant* grant = nullptr;
};

// With defaults, where nothing was ever set.
const metadata::record::AccessSettings& SettingsOf(const metadata::Image& image);
Mode ModeOf(const metadata::Image& image);
// Somebody has begun to use users, grants or quotas. Until then calls pass unseen.
bool InUse(const metadata::Image& image);

bool IsUser(std::string_view subject);
// Null: there is none.
const Subject* FindSubject(const metadata::Image& image, std::string_view name);
const Subject* FindUser(const metadata::Image& image, std::string_view name);

// Whatever the mode is.
Verdict Judge(const metadata::Image& image, std::string_view user, const Need& need);
// Judge as a refusal: PERMISSION_DENIED; UNAUTHENTICATED for who is no user.
Status Permit(const metadata::Image& image, std::string_view user, const Need& need);
// Whether a list may show the resource to the user, in the image's mode. An empty user is the node itself.
bool Sees(const metadata::Image& image, std::string_view user, Kind kind, std::string_view name);
bool Sees(const metadata::Image& image, std::string_view user, const metadata::Topic& topic);
// True: the user sees the same by both images. False: perhaps not.
bool SameGrants(const metadata::Image& a, const metadata::Image& b, std::string_view user);
bool IsAdministrator(const metadata::Image& image, std::string_view user);
// Whether the grants of `subject` apply to the user: its own, those of its roles, and those of "*".
bool Inherits(const Subject& user, std::string_view subject);
std::vector<std::string> Administrators(const metadata::Image& image);

// What it takes to do something with a topic that a request names by name, by id, or by both.
std::vector<Need> NeedsOf(const metadata::Image& image, Action action, const NamedTopic& topic);
// The same for a deleted topic, whose name in a request may also be its id.
std::vector<Need> NeedsOfDeleted(const metadata::Image& image, Action action, const NamedTopic& topic);

Need NeedOf(const SubjectGrant& grant);
// `read topic "orders"`, `describe all groups`.
std::string Describe(const Need& need);
// Why the user may or may not, in one sentence. It names a denied resource only if `caller` is an administrator or may describe it.
std::string Explain(const metadata::Image& image, std::string_view user, const Need& need, std::string_view caller);

}  // namespace flotilla::security
