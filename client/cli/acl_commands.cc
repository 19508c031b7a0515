// `acl`: grants, revokes, lists and checks permissions.
#include <algorithm>
#include <cctype>
#include <memory>
#include <set>
#include <sstream>

#include "client/cli/commands.h"
#include "client/cli/pages.h"
#include "client/cli/prefix_matches.h"
#include "client/cli/security_calls.h"
#include "client/cli/table.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

using Grants = google::protobuf::RepeatedPtrField<v1::Grant>;

struct AclOptions {
  std::string subject;
  std::string actions;
  std::vector<std::string> resources;
  bool deny = false;
  bool kafka = false;
  bool force = false;
};

// "read" of ACTION_READ, "transactional_id" of RESOURCE_KIND_TRANSACTIONAL_ID.
std::string AclWord(const std::string& value) {
  constexpr std::string_view kKindPrefix = "RESOURCE_KIND_";
  return LowerCase(value.substr(value.starts_with(kKindPrefix) ? kKindPrefix.size() : value.find('_') + 1));
}

// 0: the enum has no value of this name.
int AclNumber(const google::protobuf::EnumDescriptor& values, const std::string& word) {
  for (int i = 1; i < values.value_count(); ++i) {
    if (AclWord(values.value(i)->name()) == LowerCase(word)) return values.value(i)->number();
  }
  return 0;
}

// Adds a grant for each action on each resource. Returns the error message, or "".
std::string ParseGrants(const AclOptions& options, Grants* grants) {
  std::string actions = options.actions;
  std::replace_if(actions.begin(), actions.end(), [](char c) { return c == ',' || c == ';'; }, ' ');
  for (const std::string& resource : options.resources) {
    const size_t colon = resource.find(':');
    v1::Grant grant;
    grant.set_deny(options.deny);
    grant.set_kafka(options.kafka);
    grant.set_kind(static_cast<v1::ResourceKind>(AclNumber(*v1::ResourceKind_descriptor(), resource.substr(0, colon))));
    if (colon != std::string::npos) grant.set_name(resource.substr(colon + 1));
    if (grant.kind() == v1::RESOURCE_KIND_UNSPECIFIED || grant.name().empty() != (grant.kind() == v1::RESOURCE_KIND_CLUSTER)) {
      return "'" + Excerpt(resource) +
             "' is not a resource; write cluster, topic:NAME, group:NAME, queue:NAME, user:NAME, path:NAME or transactional_id:NAME";
    }
    grant.set_prefix(grant.name().ends_with('*'));
    if (grant.prefix()) grant.mutable_name()->pop_back();
    if (grant.name().contains('*')) return "'" + Excerpt(resource) + "' has a * before its end; only prefixes can be granted";
    std::istringstream words(actions);
    for (std::string word; words >> word;) {
      const bool is_all = options.kafka && LowerCase(word) == "all";
      grant.set_action(is_all ? v1::ACTION_ADMIN : static_cast<v1::Action>(AclNumber(*v1::Action_descriptor(), word)));
      if (grant.action() > v1::ACTION_IMPERSONATE && !options.kafka) return "'" + word + "' is an operation of Kafka's ACLs; add --kafka";
      if (grant.action() == v1::ACTION_UNSPECIFIED) {
        return "'" + Excerpt(word) + "' is not an action; use read, write, describe, create, delete, alter, admin or impersonate";
      }
      *grants->Add() = grant;
    }
  }
  return grants->empty() ? "no action is given" : "";
}

std::string AclAction(const v1::Grant& grant) {
  return grant.kafka() && grant.action() == v1::ACTION_ADMIN ? "all" : AclWord(v1::Action_Name(grant.action()));
}

// "topic:orders", "group:shop.*", "cluster".
std::string AclResource(const v1::Grant& grant) {
  const std::string name = Excerpt(grant.name(), grant.name().size()) + (grant.prefix() ? "*" : "");
  return AclWord(v1::ResourceKind_Name(grant.kind())) + (name.empty() ? "" : ":" + name);
}

// One grant for each resource that is a prefix, but for "*".
std::vector<v1::Grant> PrefixGrants(const Grants& grants) {
  std::vector<v1::Grant> prefixes;
  std::set<std::string> seen;
  for (const v1::Grant& grant : grants) {
    if (grant.prefix() && !grant.name().empty() && seen.insert(AclResource(grant)).second) prefixes.push_back(grant);
  }
  return prefixes;
}

std::string InsideAWordWarning(const v1::Grant& grant) {
  const std::string prefix = Excerpt(grant.name(), grant.name().size());
  const char* separator = grant.kind() == v1::RESOURCE_KIND_PATH ? "/" : ".";
  return AclResource(grant) + " ends inside a word, so it also matches names such as " + prefix +
         "bar; a prefix usually ends with a separator, as in " + prefix + separator + "*";
}

int AddGrants(Session& session, const AclOptions& options) {
  v1::AddGrantsRequest request;
  if (const std::string wrong = ParseGrants(options, request.mutable_grants()); !wrong.empty()) return session.FailUsage(wrong);
  request.set_subject(options.subject);
  request.set_force(options.force);
  std::string done = options.deny ? "denied" : "granted";
  std::vector<std::string> warnings;
  for (const v1::Grant& grant : PrefixGrants(request.grants())) {
    // Before the change: a denial may hide the matches from the caller.
    if (!session.json() && !session.options.quiet) done += "\n" + AclResource(grant) + " " + DescribeMatches(session, grant);
    if (std::isalnum(static_cast<unsigned char>(grant.name().back())) != 0) warnings.push_back(InsideAWordWarning(grant));
  }
  const client::Error error = ChangeSecurity<v1::AddGrantsResponse>(session, request, &warnings);
  return ReportChange(session, error, done, warnings);
}

int RemoveGrants(Session& session, const AclOptions& options) {
  v1::RemoveGrantsRequest request;
  if (const std::string wrong = ParseGrants(options, request.mutable_grants()); !wrong.empty()) return session.FailUsage(wrong);
  request.set_subject(options.subject);
  return ReportChange(session, ChangeSecurity<v1::RemoveGrantsResponse>(session, request), "revoked");
}

// "Kafka ACL", "no such topic" for a dangling grant, both, or nothing.
std::string AclNote(const v1::SubjectGrants& row, const v1::Grant& grant) {
  const auto same = [&grant](const v1::Grant& other) { return other.kind() == grant.kind() && other.name() == grant.name(); };
  const bool dangling = !grant.prefix() && std::any_of(row.dangling_grants().begin(), row.dangling_grants().end(), same);
  const std::string missing = dangling ? "no such " + AclWord(v1::ResourceKind_Name(grant.kind())) : "";
  return grant.kafka() ? "Kafka ACL" + (dangling ? ", " + missing : "") : missing;
}

int ListGrants(Session& session, const std::string& subject) {
  v1::ListGrantsRequest request;
  request.set_subject(subject);
  v1::ListGrantsResponse all;
  if (const client::Error error = CallAllPages(session, request, &all); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(all), kExitOk;
  const bool notes = std::any_of(all.subjects().begin(), all.subjects().end(), [](const auto& row) {
    return !row.dangling_grants().empty() || std::ranges::any_of(row.grants(), &v1::Grant::kafka);
  });
  std::vector<std::string> header = {"SUBJECT", "EFFECT", "ACTION", "RESOURCE"};
  if (notes) header.emplace_back("NOTE");
  Table table(std::move(header));
  for (const v1::SubjectGrants& row : all.subjects()) {
    for (const v1::Grant& grant : row.grants()) {
      std::vector<std::string> cells = {row.subject(), grant.deny() ? "deny" : "allow", AclAction(grant), AclResource(grant)};
      if (notes) cells.push_back(AclNote(row, grant));
      table.Add(std::move(cells));
    }
  }
  table.Print(session.out());
  return kExitOk;
}

int CheckAccess(Session& session, const AclOptions& options) {
  Grants wanted;
  if (const std::string wrong = ParseGrants(options, &wanted); !wrong.empty()) return session.FailUsage(wrong);
  bool allowed = true;
  for (const v1::Grant& grant : wanted) {
    v1::CheckAccessRequest request;
    request.set_user(options.subject);
    *request.mutable_wanted() = grant;
    v1::CheckAccessResponse response;
    if (const client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
    session.out() << (session.json() ? ToJson(response, false) : response.explanation()) << "\n";
    allowed &= response.allowed();
  }
  return allowed ? kExitOk : kExitDenied;
}

}  // namespace

void AddAclCommands(Command app, Session& session) {
  const Command acl = app.AddCommand("acl", "Manage access control lists (ACLs); they apply once auth is enabled").RequireSubcommand();
  auto options = std::make_shared<AclOptions>();
  const Command grant =
      AddVerb(acl, "grant", "Allow or deny actions on resources", session, [&session, options] { return AddGrants(session, *options); });
  const Command revoke = AddVerb(acl, "revoke", "Remove grants; takes the same arguments as acl grant", session,
                                 [&session, options] { return RemoveGrants(session, *options); });
  AddVerb(acl, "list", "List grants, and mark those whose topic or user does not exist", session, [&session, options] {
    return ListGrants(session, options->subject);
  }).AddOption("SUBJECT", options->subject, "Only the grants that apply to this user or role; default: all subjects");
  const Command check = AddVerb(acl, "check", "Check whether a user is allowed an action, and explain why; exit code 6 if denied", session,
                                [&session, options] { return CheckAccess(session, *options); });

  check.AddOption("USER", options->subject, "User name").Required();
  for (const Command verb : {grant, revoke}) {
    verb.AddOption("SUBJECT", options->subject, "A user, role:NAME, or '*' for every user").Required();
    verb.AddFlag("--deny", options->deny, "The grant is a denial, which overrides every grant that allows");
  }
  for (const Command verb : {grant, revoke, check}) {
    verb.AddFlag("--kafka", options->kafka,
                 "A Kafka ACL: the actions are Kafka's operations, such as all, describe_configs or alter_configs");
    verb.AddOption("ACTIONS", options->actions, "Comma-separated: read, write, describe, create, delete, alter, admin, impersonate")
        .Required();
    verb.AddOption("RESOURCE", options->resources,
                   "cluster, or topic:, group:, queue:, user:, path: or transactional_id: with NAME, 'PREFIX*' or '*'")
        .Required();
  }
  grant.AddFlag("--force", options->force, "Apply it even if no administrator remains");
}

}  // namespace flotilla::cli
