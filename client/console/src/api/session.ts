import { ApiError } from "./errors";
import { postJson, request } from "./http";
import { Grant } from "./security";
import { setToken } from "./token";

export interface Session {
  login: "none" | "password" | "link";
  authenticated: boolean;
  user: string;
  permissions: boolean;
  grants: Grant[];
  readOnly: boolean;
  clusterName: string;
  version: string;
}

export async function getSession(token: string | null, signal?: AbortSignal): Promise<Session> {
  const response = await request("api/session", { token, signal });
  return (await response.json()) as Session;
}

export function logInWithPassword(user: string, password: string): Promise<void> {
  return exchangeForToken("flotilla.v1.LoginService/Login", { user, password });
}

export function logInWithLink(code: string): Promise<void> {
  return exchangeForToken("api/link", { code });
}

export async function logInWithApiKey(key: string): Promise<void> {
  const fitsInHeader = /^[!-~]+$/.test(key);
  if (fitsInHeader && (await getSession(key)).authenticated) return setToken(key);
  const message = "The API key is wrong or was revoked.";
  throw new ApiError({ code: "unauthenticated", reason: "UNAUTHENTICATED", message, hint: "" });
}

export function logOut(): void {
  setToken(null);
}

async function exchangeForToken(path: string, credentials: object): Promise<void> {
  const { token } = await postJson<{ token: string }>(path, credentials, { token: null });
  setToken(token);
}
