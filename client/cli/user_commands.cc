// `user`: manages users, and their passwords, API keys and roles.

#include <algorithm>
#include <memory>

#include "client/cli/commands.h"
#include "client/cli/pages.h"
#include "client/cli/secrets.h"
#include "client/cli/security_calls.h"
#include "client/cli/table.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

struct UserOptions {
  std::string name;
  std::string key_id;
  bool key = false;
  bool admin = false;
  bool ask_password = false;
  bool no_password = false;
  std::string password_file;
  std::vector<std::string> new_roles;
  std::vector<std::string> old_roles;
};

// Empty: no password was requested.
client::Result<std::string> NewPassword(Session& session, const UserOptions& options) {
  if (!options.password_file.empty()) return ReadSecretFile(session, options.password_file);
  if (!options.ask_password) return std::string();
  std::string password = session.AskSecret("New password of " + Excerpt(options.name) + ": ");
  if (!password.empty() && password == session.AskSecret("Once more: ")) return password;
  return client::Error(client::ErrorCode::kInvalidArgument, "INVALID_ARGUMENT", client::Retry::kNever,
                       password.empty() ? "no password was typed; without a terminal use --new-password-file" : "the two passwords differ");
}

void PrintUserWarnings(Session& session, const std::vector<std::string>& warnings) {
  for (const std::string& warning : warnings) session.Say("warning: " + warning);
}

client::Error MakeAdministrator(Session& session, const std::string& name, std::vector<std::string>* warnings) {
  v1::AddGrantsRequest request;
  request.set_subject(name);
  v1::Grant& everything = *request.add_grants();
  everything.set_action(v1::ACTION_ADMIN);
  everything.set_kind(v1::RESOURCE_KIND_CLUSTER);
  return ChangeSecurity<v1::AddGrantsResponse>(session, request, warnings);
}

client::Error MakeApiKey(Session& session, const std::string& name, v1::CreateApiKeyResponse* key) {
  v1::CreateApiKeyRequest request;
  request.set_user(name);
  return session.Call(request, key);
}

int AddApiKey(Session& session, const std::string& name) {
  v1::CreateApiKeyResponse key;
  if (const client::Error error = MakeApiKey(session, name, &key); !error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(key), kExitOk;
  session.Say("the API key " + key.key_id() + " of " + name + " is shown this once; use it with --api-key-file or FLOTILLA_API_KEY");
  session.out() << key.key() << "\n";
  return kExitOk;
}

int CreateUser(Session& session, const UserOptions& options) {
  if (options.key && session.options.tls.ca_file.empty()) return session.FailUsage("API keys travel over TLS only; connect with --ca");
  const client::Result<std::string> password = NewPassword(session, options);
  if (!password.ok()) return session.Fail(password.error());
  v1::CreateUserRequest request;
  request.set_user(options.name);
  request.set_password(*password);
  for (const std::string& role : options.new_roles) request.add_roles(TrimSpace(role));
  std::vector<std::string> warnings;
  client::Error error = ChangeSecurity<v1::CreateUserResponse>(session, request, &warnings);
  if (error.ok()) session.Say("created user " + options.name);
  if (error.ok() && options.admin) error = MakeAdministrator(session, options.name, &warnings);
  if (!error.ok()) return session.Fail(error);
  if (options.key) {
    PrintUserWarnings(session, warnings);
    return AddApiKey(session, options.name);
  }
  return ReportChange(
      session, {}, password->empty() ? "the user authenticates with a certificate of this name" : "the user logs in with --user", warnings);
}

int AlterUser(Session& session, const UserOptions& options) {
  for (const std::string& added : options.new_roles) {
    const auto is_same = [&added](const std::string& removed) { return TrimSpace(removed) == TrimSpace(added); };
    if (std::any_of(options.old_roles.begin(), options.old_roles.end(), is_same)) {
      return session.FailUsage("role " + TrimSpace(added) + " is both added and removed; give only one of them");
    }
  }
  const client::Result<std::string> password = NewPassword(session, options);
  if (!password.ok()) return session.Fail(password.error());
  v1::UpdateUserRequest request;
  if (options.no_password || !password->empty()) request.set_password(*password);
  for (const std::string& role : options.new_roles) request.add_new_roles(TrimSpace(role));
  for (const std::string& role : options.old_roles) request.add_old_roles(TrimSpace(role));
  if (request.ByteSizeLong() == 0)
    return session.FailUsage("nothing to change; give --password, --no-password, --add-role or --remove-role");
  request.set_user(options.name);
  std::vector<std::string> warnings;
  const client::Error error = ChangeSecurity<v1::UpdateUserResponse>(session, request, &warnings);
  return ReportChange(session, error, "changed", warnings);
}

// A password must not leave this machine in plain text, even to be refused.
int UnlessPasswordInPlainText(Session& session, const UserOptions& options, int (*command)(Session&, const UserOptions&)) {
  const bool password = options.ask_password || !options.password_file.empty();
  if (password && session.options.tls.ca_file.empty()) return session.FailUsage("passwords travel over TLS only; connect with --ca");
  return command(session, options);
}

int DeleteUser(Session& session, const std::string& name) {
  if (!session.Confirm("This deletes user " + Excerpt(name) + " with its keys and grants, and ends its streams.", name)) return kExitUsage;
  v1::DeleteUserRequest request;
  request.set_user(name);
  std::vector<std::string> warnings;
  const client::Error error = ChangeSecurity<v1::DeleteUserResponse>(session, request, &warnings);
  return ReportChange(session, error, "deleted", warnings);
}

int DeleteApiKey(Session& session, const UserOptions& options) {
  v1::DeleteApiKeyRequest request;
  request.set_user(options.name);
  // A complete key is reduced to its id, so that the secret stays out of the audit log.
  request.set_key_id(options.key_id.starts_with("flk_") ? options.key_id.substr(4, 8) : options.key_id);
  return ReportChange(session, ChangeSecurity<v1::DeleteApiKeyResponse>(session, request), "deleted");
}

int ListUsers(Session& session) {
  v1::ListUsersResponse all;
  if (const client::Error error = CallAllPages(session, v1::ListUsersRequest(), &all); !error.ok()) {
    return session.Fail(error);
  }
  if (session.json()) return session.PrintJson(all), kExitOk;
  Table table({"USER", "ROLES", "PASSWORD", "KEYS", "CREATED"});
  for (const v1::User& user : all.users()) {
    std::vector<std::string> keys;
    for (const v1::ApiKey& key : user.keys()) keys.push_back(key.key_id());
    table.Add({user.name(), JoinText(user.roles()), user.password_set() ? "yes" : "", JoinText(keys), TimeText(user.create_time_ms())});
  }
  table.Print(session.out());
  return kExitOk;
}

}  // namespace

int ReportChange(Session& session, const client::Error& error, const std::string& done, const std::vector<std::string>& warnings) {
  if (!error.ok()) return session.Fail(error);
  if (session.json()) {
    v1::AddGrantsResponse response;  // all responses with warnings have this one field
    response.mutable_warnings()->Assign(warnings.begin(), warnings.end());
    session.out() << (warnings.empty() ? "{}" : ToJson(response, false)) << "\n";
    return kExitOk;
  }
  session.Say(done);
  PrintUserWarnings(session, warnings);
  return kExitOk;
}

Command AddVerb(Command noun, const std::string& name, const std::string& help, Session& session, const std::function<int()>& action) {
  return noun.AddCommand(name, help).OnParsed([&session, action] { session.action = action; });
}

client::Result<std::string> MakeFirstAdministrator(Session& session) {
  v1::CreateUserRequest request;
  request.set_user("admin");
  v1::CreateApiKeyResponse key;
  client::Error error = ChangeSecurity<v1::CreateUserResponse>(session, request);
  std::vector<std::string> warnings;  // a new cluster has no denials to warn of
  if (error.ok()) error = MakeAdministrator(session, request.user(), &warnings);
  if (error.ok()) error = MakeApiKey(session, request.user(), &key);
  if (!error.ok()) return error;
  return key.key();
}

void AddUserCommands(Command app, Session& session) {
  const Command user = app.AddCommand("user", "Manage users, and their passwords, API keys and roles").RequireSubcommand();
  auto options = std::make_shared<UserOptions>();
  const Command create = AddVerb(user, "create", "Create a user; a client certificate with the same name authenticates as this user",
                                 session, [&session, options] { return UnlessPasswordInPlainText(session, *options, CreateUser); });
  AddVerb(user, "list", "List the users that you may describe", session, [&session] { return ListUsers(session); });
  const Command alter = AddVerb(user, "alter", "Change a user's password or roles", session,
                                [&session, options] { return UnlessPasswordInPlainText(session, *options, AlterUser); });
  const Command remove =
      AddVerb(user, "delete", "Delete a user", session, [&session, options] { return DeleteUser(session, options->name); });
  const Command add_key = AddVerb(user, "add-key", "Create another API key for a user, and print it", session,
                                  [&session, options] { return AddApiKey(session, options->name); });
  const Command delete_key =
      AddVerb(user, "delete-key", "Revoke an API key", session, [&session, options] { return DeleteApiKey(session, *options); });

  for (const Command verb : {create, alter, remove, add_key, delete_key}) verb.AddOption("NAME", options->name, "User name").Required();
  for (const Command verb : {create, alter}) {
    verb.AddFlag("--password", options->ask_password, "Prompt for a new password");
    verb.AddOption("--new-password-file", options->password_file,
                   "Read the new password from this file, or - for standard input; default: no new password")
        .ValueName("FILE")
        .Excludes("--password");
  }
  create.AddFlag("--key", options->key, "Create an API key, and print it");
  create.AddFlag("--admin", options->admin, "Make the user an administrator");
  alter.AddFlag("--no-password", options->no_password, "Remove the user's password").Excludes("--password").Excludes("--new-password-file");
  for (const Option roles : {create.AddOption("--role", options->new_roles,
                                              "The user's roles, comma-separated; flotilla acl grant role:NAME defines one; default: none"),
                             alter.AddOption("--add-role", options->new_roles, "Roles to add, comma-separated; default: none"),
                             alter.AddOption("--remove-role", options->old_roles, "Roles to remove, comma-separated; default: none")}) {
    roles.CommaSeparated().ValueName("LIST").RepeatableWithOneArgument();
  }
  delete_key.AddOption("KEY", options->key_id, "Key id, as user list shows it").Required();
}

}  // namespace flotilla::cli
