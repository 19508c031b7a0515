// The bearer token. It lives in sessionStorage, so it ends with the last tab. Open tabs share it over a channel.

type Message = { type: "request" } | { type: "token"; token: string | null };

export const LOGOUT_EVENT = "flotilla:logout";

const NAME = `flotilla.token:${location.pathname}`; // one proxy may serve several clusters

const channel = new BroadcastChannel(NAME);
const listeners = new Set<() => void>();

export function getToken(): string | null {
  return sessionStorage.getItem(NAME);
}

/** Logs all tabs in, or out with null. */
export function setToken(token: string | null): void {
  accept(token);
  post({ type: "token", token });
}

/** Drops an invalid token in this tab. That is no logout, so the tabs keep their open forms. */
export function discardToken(): void {
  store(null);
}

export function subscribeToToken(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Subscribers are notified if a tab answers. */
export function requestTokenFromOtherTabs(): void {
  post({ type: "request" });
}

function accept(token: string | null): void {
  store(token);
  if (token === null) dispatchEvent(new Event(LOGOUT_EVENT));
}

function store(token: string | null): void {
  if (token === getToken()) return;
  if (token === null) sessionStorage.removeItem(NAME);
  else sessionStorage.setItem(NAME, token);
  listeners.forEach((listener) => listener());
}

function post(message: Message): void {
  channel.postMessage(message);
}

channel.onmessage = ({ data }: MessageEvent<Message>) => {
  if (data.type === "token") accept(data.token);
  else if (getToken() !== null) post({ type: "token", token: getToken() });
};
