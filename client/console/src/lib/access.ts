// Decides which controls to show, by the rules of server/security/permission.cc. The nodes enforce them.
import { Action, Grant, ResourceKind } from "../api/security";
import { Session } from "../api/session";

/** Instead of a name: at least one resource of the kind. */
export const ANY = Symbol("any");

/** In a Kafka ACL. */
const IMPLY_DESCRIBE = ["ACTION_READ", "ACTION_WRITE", "ACTION_DELETE", "ACTION_ALTER"];

type Name = string | typeof ANY;

export class Access {
  constructor(private readonly session: Session) {}

  allows(action: Action, kind: ResourceKind, name: Name = ""): boolean {
    const { permissions, grants } = this.session;
    if (!permissions) return true;
    // Older nodes report no grants. A user who sees a topic or group has some, so the nodes decide.
    if (grants.length === 0) return name !== ANY && (kind === "TOPIC" || kind === "GROUP");
    const applying = grants.filter((grant) => applies(grant, action, kind, name));
    return applying.length > 0 && !applying.some((grant) => grant.deny);
  }

  /** Whether the action is allowed on every resource whose name starts with the prefix. */
  allowsAll(action: Action, kind: ResourceKind, prefix = ""): boolean {
    const { permissions, grants } = this.session;
    if (!permissions) return true;
    const coversAll = (grant: Grant) => (grant.prefix || isClusterAdmin(grant)) && applies(grant, action, kind, prefix);
    const coversOne = (grant: Grant) => grant.name.startsWith(prefix) && applies(grant, action, kind, grant.name);
    return grants.some(coversAll) && !grants.some((grant) => grant.deny && (coversAll(grant) || coversOne(grant)));
  }

  /** The prefixes of the user's grants under which the action is allowed on everything. */
  allowedPrefixes(action: Action, kind: ResourceKind): string[] {
    const own = this.session.grants.filter((grant) => grant.prefix && grant.kind === `RESOURCE_KIND_${kind}`);
    return [...new Set(own.map(({ name }) => name))].filter((name) => this.allowsAll(action, kind, name)).sort();
  }

  allowsChange(action: Action, kind: ResourceKind, name: Name = ""): boolean {
    return !this.session.readOnly && this.allows(action, kind, name);
  }
}

function applies(grant: Grant, action: Action, kind: ResourceKind, name: Name): boolean {
  if (isClusterAdmin(grant)) return true;
  if (grant.kind !== `RESOURCE_KIND_${kind}`) return false;
  if (grant.kafka && action === "ADMIN") return false;
  const implied = action === "DESCRIBE" && !grant.deny && (!grant.kafka || IMPLY_DESCRIBE.includes(grant.action));
  if (grant.action !== `ACTION_${action}` && grant.action !== "ACTION_ADMIN" && !implied) return false;
  if (name === ANY) return !grant.deny || (grant.prefix && grant.name === "");
  return grant.prefix ? name.startsWith(grant.name) : name === grant.name;
}

function isClusterAdmin({ action, kind, kafka }: Grant): boolean {
  return action === "ACTION_ADMIN" && kind === "RESOURCE_KIND_CLUSTER" && !kafka;
}
