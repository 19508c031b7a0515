#include "server/security/scram.h"

#include <algorithm>

#include "server/security/limits.h"
#include "server/security/permission.h"
#include "storage/base/base64.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

class ScramTest : public SecurityScene {
 protected:
  static constexpr char kAddress[] = "ipv4:10.0.0.7:41234";
  static constexpr char kPassword[] = "correct horse";

  ScramTest() { SetPassword("ann", kPassword); }

  void SetPassword(const std::string& user, std::string_view password) {
    v1::UpdateUserRequest request;
    request.set_user(user);
    EXPECT_EQ(Do(ChangeOf(request, DeriveKeys(password, NewPasswordKeys(tls::SecretBytes)))), "OK");
  }
  static std::string Bare(const std::string& user) { return "n=" + user + ",r=client-nonce"; }
  // A new object for each round, as at two nodes.
  ScramExchange Exchange(const std::string& user, const std::string& address = kAddress) const {
    return {*ParseClientFirst("n,," + Bare(user)), ScramKeysOf(image(), user, DecoySecret(image())), address};
  }
  std::string FirstRound(const std::string& user) const { return Exchange(user).ServerFirst(clock_.WallMillis(), tls::SecretBytes); }
  // The reason of the failure, or "OK".
  std::string SecondRound(const std::string& user, const std::string& server_first, const std::string& client_final,
                          const std::string& address = kAddress) const {
    return ReasonOf(Exchange(user, address).ServerFinal(server_first, *ParseClientFinal(client_final), clock_.WallMillis()).status());
  }

  static std::string Attribute(const std::string& message, const std::string& name) {
    const size_t start = ("," + message).find("," + name + "=") + name.size() + 1;
    return message.substr(start, message.find(',', start) - start);
  }
  // The client's side of RFC 5802. `head` is the client-final-message up to the combined nonce.
  static std::string Prove(const std::string& user, std::string_view password, const std::string& server_first,
                           const std::string& head = "c=biws,r=") {
    const std::string salt = FromBase64(Attribute(server_first, "s")).value_or("");
    const std::string client_key =
        tls::HmacSha256(tls::StretchPassword(tls::Hash::kSha256, password, salt, limits::kPasswordIterations), "Client Key");
    const std::string without_proof = head + Attribute(server_first, "r");
    std::string proof = tls::HmacSha256(tls::Sha256(client_key), Bare(user) + "," + server_first + "," + without_proof);
    std::transform(proof.begin(), proof.end(), client_key.begin(), proof.begin(), [](char a, char b) { return static_cast<char>(a ^ b); });
    return without_proof + ",p=" + ToBase64(proof);
  }
};

TEST_F(ScramTest, OnlyTheRightPasswordIsAccepted) {
  const std::string challenge = FirstRound("ann");
  EXPECT_EQ(SecondRound("ann", challenge, Prove("ann", kPassword, challenge)), "OK");
  EXPECT_EQ(SecondRound("ann", challenge, Prove("ann", "battery staple", challenge)), "UNAUTHENTICATED");
}

TEST_F(ScramTest, TheRepeatedNonceOfOldLibrdkafkaIsAcceptedAndNoOtherPrefix) {
  const std::string challenge = FirstRound("ann");
  EXPECT_EQ(SecondRound("ann", challenge, Prove("ann", kPassword, challenge, "c=biws,r=client-nonce")), "OK");
  EXPECT_EQ(SecondRound("ann", challenge, Prove("ann", kPassword, challenge, "c=biws,r=other")), "UNAUTHENTICATED");
}

TEST_F(ScramTest, TheChannelBindingMustRepeatTheGs2Header) {
  const std::string challenge = FirstRound("ann");
  EXPECT_EQ(SecondRound("ann", challenge, Prove("ann", kPassword, challenge, "c=" + ToBase64("y,,") + ",r=")), "UNAUTHENTICATED");
}

TEST_F(ScramTest, ARecordedExchangeFailsWithANewChallengeOnAnotherConnectionAndLater) {
  const std::string challenge = FirstRound("ann");
  const std::string recorded = Prove("ann", kPassword, challenge);
  EXPECT_EQ(SecondRound("ann", FirstRound("ann"), recorded), "UNAUTHENTICATED");
  EXPECT_EQ(SecondRound("ann", challenge, recorded, "ipv4:10.0.0.7:41235"), "UNAUTHENTICATED");
  clock_.passed += std::chrono::milliseconds(limits::kScramExchangeMsMax - 1);
  EXPECT_EQ(SecondRound("ann", challenge, recorded), "OK");
  clock_.passed += std::chrono::milliseconds(1);
  EXPECT_EQ(SecondRound("ann", challenge, recorded), "UNAUTHENTICATED");
}

TEST_F(ScramTest, AChallengeThatNoNodeIssuedIsRejected) {
  std::string challenge = FirstRound("ann");
  char& random_digit = challenge.at(std::string_view("r=client-nonce").size());
  random_digit = random_digit == 'A' ? 'B' : 'A';
  EXPECT_EQ(SecondRound("ann", challenge, Prove("ann", kPassword, challenge)), "UNAUTHENTICATED");
  EXPECT_EQ(SecondRound("ann", "", Prove("ann", kPassword, challenge)), "UNAUTHENTICATED");
}

TEST_F(ScramTest, APasswordChangeBetweenTheRoundsFailsTheLogin) {
  const std::string challenge = FirstRound("ann");
  SetPassword("ann", "battery staple");
  EXPECT_EQ(SecondRound("ann", challenge, Prove("ann", kPassword, challenge)), "UNAUTHENTICATED");
}

TEST_F(ScramTest, UnknownUsersAndUsersWithoutAPasswordGetAChallengeThatLooksReal) {
  const std::string real = FirstRound("ann");
  for (const std::string user : {"ghost", "root"}) {
    const std::string decoy = FirstRound(user);
    EXPECT_EQ(decoy.size(), real.size());
    EXPECT_EQ(Attribute(decoy, "i"), Attribute(real, "i"));
    EXPECT_NE(Attribute(decoy, "s"), Attribute(FirstRound(user + "2"), "s"));
    EXPECT_EQ(SecondRound(user, decoy, Prove(user, kPassword, decoy)), "UNAUTHENTICATED");
  }
}

TEST_F(ScramTest, ADecoySaltDependsOnASecretAndSurvivesNewUsers) {
  const std::string salt = Attribute(FirstRound("ghost"), "s");
  EXPECT_NE(salt, ToBase64(ScramKeysOf(image(), "ghost", "").salt()));
  scene_.now_ms += 1;
  Create("abe");
  SetPassword("abe", kPassword);
  EXPECT_EQ(Attribute(FirstRound("ghost"), "s"), salt);
}

TEST(ScramMessageTest, FirstMessagesMayHaveExtensionsAndTheirOwnAuthorizationIdentity) {
  for (const std::string message : {"n,,n=ann,r=x", "y,,n=ann,r=x", "n,a=ann,n=ann,r=x", "n,,n=ann,r=x,key=value"}) {
    const Result<ClientFirst> first = ParseClientFirst(message);
    ASSERT_TRUE(first.ok()) << message;
    EXPECT_EQ(first->user + " " + first->nonce, "ann x");
    EXPECT_EQ(first->bare, message.substr(message.find("n=")));
  }
}

TEST(ScramMessageTest, MalformedMessagesAreRejected) {
  for (const std::string message : {"", "n", "n,", "n,,", "n,,n=,r=x", "n,,n=ann", "n,,n=ann,r=", "n,,n=ann,r=a b", "n,,m=x,n=ann,r=x",
                                    "n,a=root,n=ann,r=x", "n,x,n=ann,r=x", "p=tls-unique,,n=ann,r=x"}) {
    EXPECT_EQ(ReasonOf(ParseClientFirst(message).status()), "INVALID_ARGUMENT") << message;
  }
  EXPECT_FALSE(ParseClientFirst("n,,n=ann,r=" + std::string(limits::kScramNonceBytesMax + 1, 'x')).ok());
  EXPECT_FALSE(ParseClientFirst("n,,n=" + std::string(limits::kScramMessageBytesMax, 'a') + ",r=x").ok());
  const std::string proof = ",p=" + ToBase64(std::string(32, 'p'));
  EXPECT_TRUE(ParseClientFinal("c=biws,r=x" + proof).ok());
  const std::vector<std::string> finals = {"", "c=biws,r=x", "c=biws,r=x,p=AAAA", "c=biws" + proof, "c=!!,r=x" + proof};
  for (const std::string& message : finals) EXPECT_EQ(ReasonOf(ParseClientFinal(message).status()), "INVALID_ARGUMENT") << message;
}

}  // namespace
}  // namespace flotilla::security
