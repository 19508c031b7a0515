// Warnings about a change of users or grants, computed from the image after the change. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "flotilla/v1/security.pb.h"
#include "server/security/permission.h"

namespace flotilla::security {

// Other subjects' grants are listed only if `caller` may list them.
std::vector<std::string> WarningsOf(const metadata::Image& image, const v1::CreateUserRequest& request, std::string_view caller);
std::vector<std::string> WarningsOf(const metadata::Image& image, const v1::UpdateUserRequest& request, std::string_view caller);
std::vector<std::string> WarningsOf(const metadata::Image& image, const v1::DeleteUserRequest& request, std::string_view caller);
std::vector<std::string> WarningsOf(const metadata::Image& image, const v1::AddGrantsRequest& request, std::string_view caller);

// The grant names a single topic or user that does not exist.
bool IsDangling(const metadata::Image& image, const SubjectGrant& grant);

}  // namespace flotilla::security
