// One request to the registry's API, and its handlers by subject. Pure.
#pragma once

#include "client/schemas/registry/registry_api.h"

namespace flotilla::schemas {

using ApiResult = client::Result<ApiReply>;

struct ApiCall {
  struct NumberedVersion {
    SubjectVersion name;
    const Version* version = nullptr;
  };

  std::string_view Parameter(std::string_view name) const;
  bool Flag(std::string_view name) const { return cli::LowerCase(std::string(Parameter(name))) == "true"; }
  client::Error Need(Right right, const std::string& on) const { return access.Allows(right, on) ? client::Error() : Denied(right, on); }
  // A JSON object. It sets nothing that is not supported.
  client::Result<Json> Body() const;

  // SUBJECT_NOT_FOUND also if all versions are deleted, unless `with_deleted`.
  client::Result<const Versions*> FindSubject(const std::string& name, bool with_deleted) const;
  // `text` is a number, or "latest" or -1.
  client::Result<NumberedVersion> FindVersion(const std::string& name, std::string_view text, bool with_deleted) const;
  // Of the subject, else the global one, else the default.
  std::string_view EffectiveSetting(Setting setting) const;

  // Honors format=serialized.
  Json SchemaJson(const StoredSchema& schema) const;
  Json VersionJson(const NumberedVersion& found) const;

  const Registry& registry;
  const ApiRequest& request;
  Access& access;
  // From the path. Empty where it has none.
  std::string subject = {};
  std::string number = {};  // a version, an id or a GUID
};

// The versions that refer to this one. Version 0: to any of the subject.
std::vector<ApiCall::NumberedVersion> ReferrersOf(const Registry& registry, const SubjectVersion& name, bool with_deleted);

ApiResult LookUpSchema(const ApiCall& call);
ApiResult RegisterSchema(const ApiCall& call);
ApiResult TestCompatibility(const ApiCall& call);
ApiResult DeleteSubject(const ApiCall& call);
ApiResult DeleteVersion(const ApiCall& call);
ApiResult ServeSetting(const ApiCall& call);

}  // namespace flotilla::schemas
