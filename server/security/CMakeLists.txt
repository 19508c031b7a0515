# Who calls, what they may do, and how much of it. No gRPC, no log and no thread.
flotilla_library(
  flotilla_security
  SOURCES access_transfer.cc audit_queue.cc changes.cc gate.cc hashed_passwords.cc identity.cc impersonation.cc permission.cc
          provider_tokens.cc provider_users.cc providers.cc quotas.cc rules.cc scram.cc secrets.cc warnings.cc
  HEADERS light
  PUBLIC flotilla_metadata flotilla_errors flotilla_messages flotilla_oidc flotilla_tls)
