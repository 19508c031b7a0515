// A cluster's metadata with an administrator "root" and a user "ann", and one node's gate before it.
#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "server/security/changes.h"
#include "server/security/gate.h"
#include "storage/tls/digests.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::security {

using metadata::ReasonOf;

struct SceneClock final : Clock {
  Duration passed = std::chrono::hours(1);
  MonotonicTime Now() const override { return MonotonicTime(passed); }
  int64_t WallMillis() const override { return passed / std::chrono::milliseconds(1); }
};

class SecurityScene : public ::testing::Test {
 protected:
  SecurityScene() {
    scene_.Found({});
    Create("root");
    Create("ann");
    Allow("root", Action::kAdmin, Kind::kCluster, "");
    gate_.Confirm();
  }

  const metadata::Image& image() const { return scene_.image(); }
  // The reason of the refusal, or "OK", here and below.
  std::string Do(const metadata::ChangeAccess& change) { return ReasonOf(scene_.Do(DecideAccessChange(change, image(), scene_.Draw()))); }
  std::string Create(const std::string& user, const std::string& role = "") {
    v1::CreateUserRequest request;
    request.set_user(user);
    if (!role.empty()) request.add_roles(role);
    return Do(ChangeOf(request, std::nullopt));
  }
  std::string Delete(const std::string& user) {
    v1::DeleteUserRequest request;
    request.set_user(user);
    return Do(ChangeOf(request));
  }
  // A name that ends in "*" is a prefix.
  template <typename Request = v1::AddGrantsRequest>
  static Request Grants(const std::string& subject, Action action, Kind kind, const std::string& name, bool deny = false) {
    Request request;
    request.set_subject(subject);
    v1::Grant& grant = *request.add_grants();
    grant.set_action(static_cast<v1::Action>(action));
    grant.set_kind(static_cast<v1::ResourceKind>(kind));
    grant.set_prefix(name.ends_with('*'));
    grant.set_name(name.substr(0, name.find('*')));
    grant.set_deny(deny);
    return request;
  }
  std::string Allow(const std::string& subject, Action action, Kind kind, const std::string& name) {
    return Do(ChangeOf(Grants(subject, action, kind, name)));
  }
  std::string Deny(const std::string& subject, Action action, Kind kind, const std::string& name) {
    return Do(ChangeOf(Grants(subject, action, kind, name, true)));
  }
  std::string Revoke(const std::string& subject, Action action, Kind kind, const std::string& name) {
    return Do(ChangeOf(Grants<v1::RemoveGrantsRequest>(subject, action, kind, name)));
  }
  std::string SetMode(v1::AuthMode mode, const std::string& caller = "root") {
    v1::UpdateAuthRequest request;
    request.mutable_settings()->set_mode(mode);
    return Do(ChangeOf(request, caller));
  }

  // Gives ann a new password; a token for it.
  std::string TokenUntil(int64_t until_ms) {
    v1::UpdateUserRequest request;
    request.set_user("ann");
    Do(ChangeOf(request, NewPasswordKeys(tls::SecretBytes)));
    return SignToken({.session = session_, .until_ms = until_ms}, *FindUser(image(), "ann"));
  }
  static CallInfo Ann(std::string_view method, const std::string& address = "ipv4:10.0.0.7:1") {
    return {.method = method, .address = address, .encrypted = true, .certificate = {"cn:ann"}};
  }
  static CallInfo Bearing(const std::string& authorization) {
    return {.method = "ConsumeService/Subscribe", .address = "", .encrypted = true, .authorization = authorization};
  }

  metadata::Scene scene_;
  SceneClock clock_;
  const std::string session_ = NewSession(tls::SecretBytes);
  Gate gate_{{.image = [this] { return scene_.shared(); }, .encrypts = true}, clock_};
};

}  // namespace flotilla::security
