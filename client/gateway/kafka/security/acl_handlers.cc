// DescribeAcls, CreateAcls and DeleteAcls, on Flotilla's grants. Reference parameters of the coroutines outlive their tasks.
#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "client/cpp/client.h"
#include "client/gateway/kafka/admin/admin_handlers.h"
#include "client/gateway/kafka/errors.h"
#include "client/gateway/kafka/handlers.h"
#include "client/gateway/kafka/security/acl_mapping.h"
#include "client/gateway/kafka/security/authorized_operations.h"

namespace flotilla::gateway::kafka {
namespace {

// The grants of one subject that a request adds or removes, by their index in the request or in the list of all grants.
using GrantsByIndex = std::map<size_t, v1::Grant>;

template <typename Response>
void SetAclError(const client::Error& error, Response* response) {
  if (error.ok()) return;
  response->error_code = ToKafkaError(error, ErrorScope::kAdmin);
  response->error_message = std::string(error.message());
}

template <typename Response>
void RejectAcl(Context& context, const Status& status, Response* response) {
  context.LogUnsupported("an ACL: " + std::string(status.message()));
  response->error_code = wire::ErrorCode::kInvalidRequest;
  response->error_message = std::string(status.message());
}

// Whether the error would also fail the request's remaining calls.
bool FailsAllAclCalls(const client::Error& error) {
  if (error.ok()) return false;
  return error.retry() != client::Retry::kNever || error.code() == client::ErrorCode::kPermissionDenied ||
         error.code() == client::ErrorCode::kUnauthenticated;
}

Task<client::Error> ListAllGrants(Context& context, std::vector<SubjectGrant>& grants) {
  v1::ListGrantsRequest request;
  v1::ListGrantsResponse all;
  const client::Error error = co_await CallForAllPages(context, request, all);
  for (const v1::SubjectGrants& row : all.subjects()) {
    for (const v1::Grant& grant : row.grants()) grants.push_back({.subject = row.subject(), .grant = grant});
  }
  co_return error;
}

// Adds or removes all of the grants, or none.
template <typename Request, typename Response>
Task<client::Error> ChangeGrants(Context& context, const std::string& subject, const GrantsByIndex& grants) {
  Request request;
  request.set_subject(subject);
  for (const auto& entry : grants) *request.add_grants() = entry.second;
  Response response;
  co_return co_await context.Call(request, response);
}

// Returns the result for each index. Each ACL has its own error code, so an invalid grant must not fail the others of its subject.
template <typename Request, typename Response>
Task<std::map<size_t, client::Error>> ChangeGrantsOfSubjects(Context& context, const std::map<std::string, GrantsByIndex>& subjects) {
  std::map<size_t, client::Error> results;
  client::Error error;
  for (const auto& entry : subjects) {
    const std::string& subject = entry.first;
    const GrantsByIndex& grants = entry.second;
    if (!FailsAllAclCalls(error)) {
      const client::Error changed = co_await ChangeGrants<Request, Response>(context, subject, grants);
      error = changed;
    }
    const bool one_by_one = !error.ok() && grants.size() > 1;
    for (const auto& indexed : grants) {
      if (one_by_one && !FailsAllAclCalls(error)) {
        const GrantsByIndex single = {indexed};
        const client::Error changed = co_await ChangeGrants<Request, Response>(context, subject, single);
        error = changed;
      }
      // A concurrent request has already removed the grant.
      if (error.reason() == "GRANT_NOT_FOUND") error = client::Error();
      results[indexed.first] = error;
    }
  }
  co_return results;
}

// ---- DescribeAcls

AclFilter FilterOf(const wire::DescribeAclsRequest& request) {
  return {.resource_type_filter = request.resource_type_filter,
          .resource_name_filter = request.resource_name_filter,
          .pattern_type_filter = request.pattern_type_filter,
          .principal_filter = request.principal_filter,
          .host_filter = request.host_filter,
          .operation = request.operation,
          .permission_type = request.permission_type};
}

std::vector<wire::DescribeAclsResponseResource> AclsByResource(const AclFilter& filter, const std::vector<SubjectGrant>& grants) {
  std::vector<wire::DescribeAclsResponseResource> resources;
  std::map<std::tuple<int8_t, std::string, int8_t>, size_t> positions;
  std::set<std::tuple<size_t, std::string, int8_t, int8_t>> listed_entries;
  for (const SubjectGrant& listed : grants) {
    const std::optional<Acl> acl = MatchGrant(filter, listed.subject, listed.grant);
    if (!acl.has_value()) continue;
    const auto [position, added] =
        positions.try_emplace({acl->resource_type, acl->resource_name, acl->resource_pattern_type}, resources.size());
    if (added) {
      resources.push_back({.resource_type = acl->resource_type,
                           .resource_name = acl->resource_name,
                           .pattern_type = acl->resource_pattern_type,
                           .acls = {}});
    }
    // One of Flotilla's own grants can look the same as an ACL.
    if (!listed_entries.emplace(position->second, acl->principal, acl->operation, acl->permission_type).second) continue;
    resources[position->second].acls.push_back(
        {.principal = acl->principal, .host = acl->host, .operation = acl->operation, .permission_type = acl->permission_type});
  }
  return resources;
}

Task<wire::DescribeAclsResponse> HandleDescribeAcls(Context& context, const wire::DescribeAclsRequest& request) {
  wire::DescribeAclsResponse response;
  const AclFilter filter = FilterOf(request);
  if (const Status valid = CheckAclFilter(filter); !valid.ok()) {
    RejectAcl(context, valid, &response);
    co_return response;
  }
  std::vector<SubjectGrant> grants;
  const client::Error error = co_await ListAllGrants(context, grants);
  SetAclError(error, &response);
  if (error.ok()) response.resources = AclsByResource(filter, grants);
  co_return response;
}

// ---- CreateAcls

Task<wire::CreateAclsResponse> HandleCreateAcls(Context& context, const wire::CreateAclsRequest& request) {
  wire::CreateAclsResponse response;
  response.results.resize(request.creations.size());
  std::map<std::string, GrantsByIndex> additions;
  const client::Error level = co_await context.cluster().RequireLevel9("this ACL", context.caller().stop);
  for (size_t i = 0; i < request.creations.size(); ++i) {
    Result<SubjectGrant> mapped = ToGrant(request.creations[i]);
    if (!mapped.ok()) {
      RejectAcl(context, mapped.status(), &response.results[i]);
    } else if (level.ok() || (level.reason() == kUnsupportedReason && HasOwnEquivalent(mapped->grant))) {
      mapped->grant.set_kafka(level.ok());
      additions[mapped->subject][i] = mapped->grant;
    } else {
      SetAclError(level, &response.results[i]);
    }
  }
  const std::map<size_t, client::Error> results =
      co_await ChangeGrantsOfSubjects<v1::AddGrantsRequest, v1::AddGrantsResponse>(context, additions);
  for (const auto& result : results) SetAclError(result.second, &response.results[result.first]);
  co_return response;
}

// ---- DeleteAcls

// Each filter lists its matches in the response, also those of other filters. The filters after this many matches are refused.
constexpr size_t kDeletedAclsMax = 20'000;

Status TooManyDeletedAcls() {
  return Status(Reason::kLimitExceeded,
                "the earlier filters match " + std::to_string(kDeletedAclsMax) + " ACLs or more; send this filter in another request");
}

// The ACLs that a filter matches, by their index in `grants`.
std::map<size_t, Acl> MatchingAcls(const AclFilter& filter, const std::vector<SubjectGrant>& grants) {
  std::map<size_t, Acl> matches;
  for (size_t i = 0; i < grants.size(); ++i) {
    if (std::optional<Acl> acl = MatchGrant(filter, grants[i].subject, grants[i].grant)) matches.emplace(i, *std::move(acl));
  }
  return matches;
}

wire::DeleteAclsResponseMatchingAcl DeletedAcl(const Acl& acl, const client::Error& error) {
  wire::DeleteAclsResponseMatchingAcl deleted{.error_code = wire::ErrorCode::kNone,
                                              .error_message = std::nullopt,
                                              .resource_type = acl.resource_type,
                                              .resource_name = acl.resource_name,
                                              .pattern_type = acl.resource_pattern_type,
                                              .principal = acl.principal,
                                              .host = acl.host,
                                              .operation = acl.operation,
                                              .permission_type = acl.permission_type};
  SetAclError(error, &deleted);
  return deleted;
}

Task<wire::DeleteAclsResponse> HandleDeleteAcls(Context& context, const wire::DeleteAclsRequest& request) {
  wire::DeleteAclsResponse response;
  response.filter_results.resize(request.filters.size());
  std::vector<SubjectGrant> grants;
  const client::Error error = co_await ListAllGrants(context, grants);
  if (!error.ok()) {
    for (wire::DeleteAclsResponseFilterResult& result : response.filter_results) SetAclError(error, &result);
    co_return response;
  }

  std::vector<std::map<size_t, Acl>> matches(request.filters.size());
  std::map<std::string, GrantsByIndex> removals;
  EventLoop& loop = context.loop();
  size_t matched = 0;
  for (size_t i = 0; i < request.filters.size() && !context.caller().stop.stop_requested(); ++i) {
    const Status valid = matched < kDeletedAclsMax ? CheckAclFilter(request.filters[i]) : TooManyDeletedAcls();
    if (valid.ok()) matches[i] = MatchingAcls(request.filters[i], grants);
    else RejectAcl(context, valid, &response.filter_results[i]);
    matched += matches[i].size();
    for (const auto& match : matches[i]) removals[grants[match.first].subject][match.first] = grants[match.first].grant;
    co_await Yield(loop);
  }

  // Without a removal the nodes would not be asked for the permission.
  int32_t operations = INT32_MIN;
  if (removals.empty()) operations = co_await ClusterOperations(context);
  for (wire::DeleteAclsResponseFilterResult& result : response.filter_results) {
    if (MayInclude(operations, acl_operation::kAlter)) break;
    SetItemError(result, wire::ErrorCode::kClusterAuthorizationFailed, "deleting ACLs needs Alter on the cluster");
  }
  const std::map<size_t, client::Error> results =
      co_await ChangeGrantsOfSubjects<v1::RemoveGrantsRequest, v1::RemoveGrantsResponse>(context, removals);
  for (size_t i = 0; i < matches.size(); ++i) {
    for (const auto& match : matches[i])
      response.filter_results[i].matching_acls.push_back(DeletedAcl(match.second, results.at(match.first)));
  }
  co_return response;
}

}  // namespace

void RegisterAclHandlers(DispatchTable& table) {
  table.Add(&HandleDescribeAcls);
  table.Add(&HandleCreateAcls);
  table.Add(&HandleDeleteAcls);
}

}  // namespace flotilla::gateway::kafka
