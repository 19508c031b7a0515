// Converts SecurityService requests to metadata changes. Their errors are documented in flotilla/v1/security.proto. Pure.
//
//   decisions.Submit(security::ChangeOf(request), ...);
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "flotilla/v1/security.pb.h"
#include "server/metadata/access.h"
#include "server/security/permission.h"
#include "server/security/quotas.h"
#include "server/security/secrets.h"

namespace flotilla::security {

// The user that gets a key from `flotillad reset-admin`.
inline constexpr std::string_view kFirstAdministrator = "admin";

metadata::ChangeAccess ChangeOf(const v1::UpdateAuthRequest& request, const std::string& caller);
// `password`: the keys of the request's password, unless that is empty. With SCRAM credentials: NewPasswordKeys, for its token key.
metadata::ChangeAccess ChangeOf(v1::CreateUserRequest request, const std::optional<PasswordKeys>& password);
metadata::ChangeAccess ChangeOf(v1::UpdateUserRequest request, const std::optional<PasswordKeys>& password);
metadata::ChangeAccess ChangeOf(const v1::DeleteUserRequest& request);
metadata::ChangeAccess ChangeOf(const v1::DeleteProviderRequest& request);
metadata::ChangeAccess ChangeOf(const v1::CreateApiKeyRequest& request, const HashedKey& key);
metadata::ChangeAccess ChangeOf(const v1::DeleteApiKeyRequest& request);
metadata::ChangeAccess ChangeOf(const v1::AddGrantsRequest& request);
metadata::ChangeAccess ChangeOf(const v1::RemoveGrantsRequest& request);
metadata::ChangeAccess ChangeOf(const v1::SetQuotaRequest& request);
// Recreates kFirstAdministrator with only this key. Removes a grant that denies everything to everybody.
metadata::ChangeAccess AdminReset(const HashedKey& key);

// INVALID_ARGUMENT, LIMIT_EXCEEDED.
Result<SubjectGrant> GrantOf(const v1::Grant& grant);
// UNSUPPORTED below the grant's feature level: nodes that would misread it must never find it in the metadata log.
Status CheckGrantSupported(const SubjectGrant& grant, const metadata::Image& image);
v1::Grant DescribeGrant(const SubjectGrant& grant);
v1::Quota DescribeQuota(const Subject& subject);
Status NoSuchUser(std::string_view name);

// --- The parts of a change

// LIMIT_EXCEEDED.
Status CheckCount(size_t count, size_t limit, const std::string& what);
// INVALID_ARGUMENT: the size is out of range.
Status CheckBytes(const std::string& field, const std::string& bytes, size_t min, size_t max);
// INVALID_ARGUMENT: not the name of a user or role.
Status CheckName(std::string_view name, const std::string& field);
// The same, but a provider's user is accepted too.
Status CheckUserName(std::string_view name, const std::string& field);
// Sets the limits that `quota` has. INVALID_ARGUMENT.
Status ApplyQuota(const v1::Quota& quota, Subject* subject);
metadata::Record Removal(const std::string& name);
// Whether an administrator has created the subject, or given it grants or a quota. Otherwise only a login has.
bool IsConfigured(const Subject& subject);
// Stores the subject: at most one record. A role, "*" or a provider's user exists only while it has content.
std::vector<metadata::Record> RecordsOf(const metadata::Image& image, Subject subject);
// Returns `records`. NO_ADMINISTRATOR: they would remove the last administrator.
Result<std::vector<metadata::Record>> UnlessLockingOut(const metadata::Image& image, std::vector<metadata::Record> records);

}  // namespace flotilla::security
