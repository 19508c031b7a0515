// Arbitrary bytes as a SASL PLAIN or OAUTHBEARER message, and as a bare token after SaslHandshake v0. The nodes parse SCRAM: see
// credentials_fuzzer.cc.
#include "client/gateway/kafka/security/sasl_messages.h"
#include "client/gateway/kafka/wire/cluster_messages.h"
#include "storage/base/utf8.h"
#include "tests/fuzz/fuzz.h"

using namespace flotilla;
using namespace flotilla::gateway;

FLOTILLA_FUZZ(input) {
  if (const Result<kafka::PlainCredentials> credentials = kafka::ParsePlainMessage(input); credentials.ok()) {
    CHECK(!credentials->user.empty());
    CHECK(IsUtf8(credentials->user));
    CHECK(input.ends_with(credentials->user + '\0' + credentials->secret));
  }
  if (const Result<kafka::BearerCredentials> credentials = kafka::ParseBearerMessage(input); credentials.ok()) {
    CHECK(!credentials->token.empty());
    CHECK(IsUtf8(credentials->token));
  }
  const wire::RequestFrame frame = kafka::BareTokenToRequest(Bytes(nullptr, input));
  const Result<wire::SaslAuthenticateRequest> request = wire::Decode<wire::SaslAuthenticateRequest>(frame.body, frame.header.api_version);
  CHECK(request.ok()) << request.status();
  CHECK(request->auth_bytes.view() == input);
}
