// Sign-in at an identity provider: the authorization code flow with PKCE. A node redeems the code.
import { ApiError } from "./errors";
import { postJson } from "./http";
import { getToken, LOGOUT_EVENT, setToken } from "./token";

export interface SignInProvider {
  name: string;
  issuer: string;
  clientId: string;
  scope: string;
  prompt?: string;
  authorizationEndpoint: string;
}

interface Attempt {
  provider: string;
  issuer: string;
  state: string;
  nonce: string;
  codeVerifier: string;
  route: string;
}

/** Only the tab that signed in has it. The other tabs get its new tokens. */
interface Renewal {
  provider: string;
  refreshToken: string;
  token: string;
  dueAt: number;
  expiresAt: number;
}

const ATTEMPT = `flotilla.sign-in:${location.pathname}`;
const RENEWAL = `flotilla.renewal:${location.pathname}`;
const RETRY_MS = 3000;

/** What a token has in common with those that renew it. */
export function sessionOf(token: string | null): string | null {
  return token?.startsWith("flt_") ? token.slice(0, 36) : token;
}

export async function listSignInProviders(signal: AbortSignal): Promise<SignInProvider[]> {
  const path = "flotilla.v1.LoginService/ListSignInProviders";
  const { providers } = await postJson<{ providers: SignInProvider[] }>(path, {}, { token: null, signal });
  return providers.filter((provider) => provider.authorizationEndpoint !== "");
}

/** Leaves the page. */
export async function beginSignIn(provider: SignInProvider): Promise<void> {
  if (!isSecureContext) throw failure("Signing in needs HTTPS. Open the console with https://, or on localhost.");
  const attempt: Attempt = {
    provider: provider.name,
    issuer: provider.issuer,
    state: randomText(),
    nonce: randomText(),
    codeVerifier: randomText(),
    route: location.hash,
  };
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(attempt.codeVerifier));
  const address = new URL(provider.authorizationEndpoint);
  const parameters = {
    response_type: "code",
    client_id: provider.clientId,
    redirect_uri: redirectUri(),
    scope: provider.scope,
    state: attempt.state,
    nonce: attempt.nonce,
    code_challenge: base64Url(new Uint8Array(digest)),
    code_challenge_method: "S256",
  };
  for (const [name, value] of Object.entries(parameters)) address.searchParams.set(name, value);
  if (provider.prompt) address.searchParams.set("prompt", provider.prompt);
  sessionStorage.setItem(ATTEMPT, JSON.stringify(attempt));
  location.assign(address.href);
}

/** Logs in if a provider has sent the browser back, and starts the renewal. Call it once, before the first render. */
export async function resumeSignIn(): Promise<void> {
  addEventListener(LOGOUT_EVENT, () => sessionStorage.removeItem(RENEWAL));
  void keepRenewing();
  const response = new URLSearchParams(location.search);
  if (!response.has("state")) return;
  const attempt = stored<Attempt>(ATTEMPT);
  sessionStorage.removeItem(ATTEMPT);
  history.replaceState(null, "", location.pathname + (attempt?.route ?? ""));
  if (attempt?.state !== response.get("state") || (response.get("iss") ?? attempt.issuer) !== attempt.issuer) {
    throw failure("This sign-in was not started in this tab. Try again.");
  }
  const code = response.get("code");
  if (!code) throw failure(`The provider refused: ${response.get("error_description") ?? response.get("error")}`);
  const { provider, codeVerifier, nonce } = attempt;
  await redeem({ provider, code, codeVerifier, nonce, redirectUri: redirectUri() });
}

async function redeem(grant: { provider: string } & Record<string, string>, renew: string | null = null) {
  const response = await postJson<{ token: string; lifetimeMs: string; refreshToken: string }>(
    "flotilla.v1.LoginService/Login",
    { providerGrant: grant, renew },
    { token: null },
  );
  if (renew !== null && stored(RENEWAL) === null) return; // logged out meanwhile
  const lifetimeMs = Number(response.lifetimeMs);
  const renewal: Renewal = {
    provider: grant.provider,
    refreshToken: response.refreshToken || (grant["refreshToken"] ?? ""),
    token: response.token,
    dueAt: Date.now() + lifetimeMs / 2,
    expiresAt: Date.now() + lifetimeMs,
  };
  sessionStorage.setItem(RENEWAL, JSON.stringify(renewal));
  setToken(response.token);
}

/** Checks the time often instead of setting one timer, which would stop while the computer sleeps. */
async function keepRenewing(): Promise<void> {
  for (;;) {
    const renewal = stored<Renewal>(RENEWAL);
    const token = getToken();
    if (token !== null && sessionOf(token) !== sessionOf(renewal?.token ?? null)) {
      sessionStorage.removeItem(RENEWAL); // another login has replaced it
    } else if (renewal?.refreshToken && Date.now() >= renewal.dueAt) {
      const { provider, refreshToken, expiresAt } = renewal;
      sessionStorage.setItem(RENEWAL, JSON.stringify({ ...renewal, dueAt: Date.now() + RETRY_MS }));
      // The last token names the user that the refreshed one must have, also after it has expired.
      await redeem({ provider, refreshToken }, renewal.token).catch((error: unknown) => {
        const refused = error instanceof ApiError && error.code === "unauthenticated";
        if (refused || Date.now() >= expiresAt) sessionStorage.removeItem(RENEWAL);
      });
    }
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
}

function stored<T>(name: string): T | null {
  return JSON.parse(sessionStorage.getItem(name) ?? "null") as T | null;
}

function redirectUri(): string {
  return location.origin + location.pathname;
}

function randomText(): string {
  return base64Url(crypto.getRandomValues(new Uint8Array(32)));
}

function base64Url(bytes: Uint8Array): string {
  return btoa(String.fromCharCode(...bytes)).replace(/=/g, "").replace(/\+/g, "-").replace(/\//g, "_");
}

function failure(message: string): ApiError {
  return new ApiError({ code: "unauthenticated", reason: "SIGN_IN_FAILED", message, hint: "" });
}
