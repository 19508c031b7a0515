import { Base64, change, changeIdempotently, Int64, Page, read, readList } from "./rpc";

export interface LockHolder {
  owner: string;
  mode: `LOCK_MODE_${string}`;
  token: Int64;
  ageMs: Int64;
  revoked: boolean;
}

export interface Lock {
  name: string;
  holders: LockHolder[]; // only the first
  holderCount: number;
  waiterCount: number;
}

export interface KeyValue {
  key: string;
  value: Base64;
  revision: Int64;
  owner: string; // of an ephemeral key
}

export function listLocks(prefix: string, signal: AbortSignal): Promise<Lock[]> {
  return readList("CoordinationService/ListLocks", "locks", { prefix }, signal);
}

/** The token keeps the call from revoking the lock of a later holder. Returns false if nobody lost the lock. */
export async function forceUnlock(lock: Lock, atOnce: boolean): Promise<boolean> {
  const request = { name: lock.name, token: lock.holders[0]?.token, atOnce };
  return (await change<{ holders: LockHolder[] }>("CoordinationService/ForceUnlock", request)).holders.length > 0;
}

export function listRoots(signal: AbortSignal): Promise<string[]> {
  return readList("CoordinationService/ListRoots", "roots", {}, signal);
}

export async function listKeys(prefix: string, pageToken: string, signal: AbortSignal): Promise<Page<KeyValue>> {
  type Response = { entries: KeyValue[]; nextPageToken: string };
  const page = await read<Response>("CoordinationService/Range", { prefix, pageToken, pageSize: 100 }, signal);
  return { items: page.entries, nextPageToken: page.nextPageToken };
}

/** `expectedRevision` "0": the key must not exist. */
export function putKey(key: string, value: Base64, expectedRevision: Int64): Promise<unknown> {
  return changeIdempotently("CoordinationService/Put", { key, value, expectedRevision });
}

export function deleteKey({ key, revision }: KeyValue): Promise<unknown> {
  return changeIdempotently("CoordinationService/Delete", { key, expectedRevision: revision });
}
