// provider.mjs PORT TOKEN_LIFETIME_S REDIRECT_URI: oidc-provider on loopback. It prints a JSON line for each token request.
// Any name and password sign in. Users are in the group `analysts`, and programs in the group `services`.
import console from "node:console";
import process from "node:process";
import Provider from "oidc-provider";

const [port, lifetime, redirectUri] = process.argv.slice(2);

const people = {
  client_id: "flotilla-ui",
  token_endpoint_auth_method: "none", // a public client must use PKCE, and its refresh tokens rotate
  grant_types: ["authorization_code", "refresh_token", "urn:ietf:params:oauth:grant-type:device_code"],
  redirect_uris: [redirectUri],
};
const programs = ["confluent-kafka", "java", "franz-go"].map((name) => ({
  client_id: name,
  client_secret: "secret",
  grant_types: ["client_credentials"],
  response_types: [],
}));

const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [people, ...programs],
  ttl: { IdToken: Number(lifetime), ClientCredentials: Number(lifetime) },
  claims: { profile: ["groups"] },
  conformIdTokenClaims: false, // otherwise only the UserInfo endpoint has the groups
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, groups: ["analysts"] }) }),
  extraTokenClaims: () => ({ groups: ["services"] }),
  features: {
    clientCredentials: { enabled: true },
    deviceFlow: { enabled: true },
    resourceIndicators: {
      defaultResource: (_, client) => (client.clientId === people.client_id ? undefined : "urn:flotilla"),
      getResourceServerInfo: () => ({ scope: "", audience: "flotilla", accessTokenFormat: "jwt" }),
    },
  },
});

provider.use(async (context, next) => {
  await next();
  const { route, client, params } = context.oidc ?? {};
  if (route === "device_authorization") context.body.interval = 1; // the default is 5 seconds
  if (route !== "token") return;
  console.log(JSON.stringify({ time: Date.now() / 1000, client: client?.clientId, grant: params?.grant_type, error: context.body.error }));
});
provider.listen(Number(port), "127.0.0.1", () => console.log("ready"));
