// What an administrator should know about a change of users or grants, by the image after the change. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "flotilla/v1/security.pb.h"
#include "server/security/permission.h"

namespace flotilla::security {

// Sentences for people. Grants of others are spelled out only if `caller` may list them.
std::vector<std::string> WarningsOf(const metadata::Image& image, const v1::CreateUserRequest& request, std::string_view caller);
std::vector<std::string> WarningsOf(const metadata::Image& image, const v1::UpdateUserRequest& request, std::string_view caller);
std::vector<std::string> WarningsOf(const metadata::Image& image, const v1::DeleteUserRequest& request, std::string_view caller);
std::vector<std::string> WarningsOf(const metadata::Image& image, const v1::AddGrantsRequest& request, std::string_view caller);

// The grant names a single topic or user that does not exist.
bool IsDangling(const metadata::Image& image, const SubjectGrant& grant);

}  // namespace flotilla::security
