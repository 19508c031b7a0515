import { change, changeIdempotently, Int64, Page, read, readList } from "./rpc";

export const ACTIONS = ["READ", "WRITE", "DESCRIBE", "CREATE", "DELETE", "ALTER", "ADMIN", "IMPERSONATE"] as const;
export const RESOURCE_KINDS = ["TOPIC", "GROUP", "QUEUE", "CLUSTER", "USER", "PATH", "TRANSACTIONAL_ID"] as const;

export type Action = (typeof ACTIONS)[number];
export type ResourceKind = (typeof RESOURCE_KINDS)[number];

export interface Grant {
  action: `ACTION_${Action | "DESCRIBE_CONFIGS" | "ALTER_CONFIGS" | "IDEMPOTENT_WRITE" | "CLUSTER_ACTION"}`;
  kind: `RESOURCE_KIND_${ResourceKind}`;
  name: string;
  prefix: boolean;
  deny: boolean;
  /** It has the meaning of a Kafka ACL. */
  kafka?: boolean;
}

export interface SubjectGrant extends Grant {
  subject: string;
}

export interface User {
  name: string;
  roles: string[];
  passwordSet: boolean;
  keys: { keyId: string; createTimeMs: Int64 }[];
  createTimeMs: Int64;
}

export interface UserUpdate {
  password?: string;
  newRoles: string[];
  oldRoles: string[];
}

export interface AuditEvent {
  timeMs: Int64;
  kind: `AUDIT_KIND_${"UNSPECIFIED" | "CHANGE" | "REFUSED" | "WOULD_REFUSE" | "LOST"}`;
  user: string;
  address: string;
  call: string;
  detail: string;
  outcome: string;
  count: Int64;
}

export interface Warnings {
  warnings: string[];
}

export function listUsers(signal: AbortSignal): Promise<User[]> {
  return readList("SecurityService/ListUsers", "users", {}, signal);
}

export function createUser(user: string, password: string, roles: string[]): Promise<Warnings> {
  return changeIdempotently("SecurityService/CreateUser", { user, password, roles });
}

export function updateUser(user: string, update: UserUpdate): Promise<Warnings> {
  return changeIdempotently("SecurityService/UpdateUser", { user, ...update });
}

export function deleteUser(user: string): Promise<Warnings> {
  return changeIdempotently("SecurityService/DeleteUser", { user });
}

export async function createApiKey(user: string): Promise<string> {
  return (await change<{ key: string }>("SecurityService/CreateApiKey", { user })).key;
}

export function deleteApiKey(user: string, keyId: string): Promise<unknown> {
  return changeIdempotently("SecurityService/DeleteApiKey", { user, keyId });
}

export async function listGrants(signal: AbortSignal): Promise<SubjectGrant[]> {
  type Subject = { subject: string; grants: Grant[] };
  const subjects = await readList<Subject>("SecurityService/ListGrants", "subjects", {}, signal);
  return subjects.flatMap(({ subject, grants }) => grants.map((grant) => ({ ...grant, subject })));
}

export function addGrant({ subject, ...grant }: SubjectGrant): Promise<Warnings> {
  return changeIdempotently("SecurityService/AddGrants", { subject, grants: [grant] });
}

export function removeGrant({ subject, ...grant }: SubjectGrant): Promise<unknown> {
  return changeIdempotently("SecurityService/RemoveGrants", { subject, grants: [grant] });
}

export async function listAuditEvents(pageToken: string, signal: AbortSignal): Promise<Page<AuditEvent>> {
  type Response = { events: AuditEvent[]; nextPageToken: string };
  const request = { newestFirst: true, pageSize: 100, pageToken };
  const page = await read<Response>("SecurityService/ListAuditEvents", request, signal);
  return { items: page.events, nextPageToken: page.nextPageToken };
}

/** Such a user is named "PROVIDER/NAME". It has no password or keys, and its roles come from its groups. */
export function isProviderUser(name: string): boolean {
  return name.includes("/");
}
