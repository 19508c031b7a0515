import { ComponentType } from "react";
import { IconName } from "../components/Icon";
import { Access, ANY } from "../lib/access";
import { AuditPage } from "../pages/audit/AuditPage";
import { KeysPage } from "../pages/coordination/KeysPage";
import { LocksPage } from "../pages/coordination/LocksPage";
import { GroupPage } from "../pages/groups/GroupPage";
import { GroupsPage } from "../pages/groups/GroupsPage";
import { OverviewPage } from "../pages/overview/OverviewPage";
import { QueuePage } from "../pages/queues/QueuePage";
import { QueuesPage } from "../pages/queues/QueuesPage";
import { SchemasPage } from "../pages/schemas/SchemasPage";
import { SubjectPage } from "../pages/schemas/SubjectPage";
import { TopicPage } from "../pages/topics/TopicPage";
import { TopicsPage } from "../pages/topics/TopicsPage";
import { TransactionsPage } from "../pages/transactions/TransactionsPage";
import { UsersPage } from "../pages/users/UsersPage";

/** An entry of the sidebar. #/PATH shows `Page`, and #/PATH/NAME shows `ItemPage`. */
export interface Section {
  path: string;
  label: string;
  icon: IconName;
  heading?: string;
  Page: ComponentType;
  ItemPage?: ComponentType<{ name: string }>;
  visible?: (access: Access) => boolean;
}

const readsPaths = (access: Access) => access.allows("READ", "PATH", ANY);
const administers = (access: Access) => access.allows("ADMIN", "CLUSTER");

export const SECTIONS: Section[] = [
  { path: "", label: "Overview", icon: "overview", Page: OverviewPage },
  { path: "topics", label: "Topics", icon: "topics", Page: TopicsPage, ItemPage: TopicPage },
  { path: "groups", label: "Groups", icon: "groups", Page: GroupsPage, ItemPage: GroupPage },
  { path: "queues", label: "Queues", icon: "queues", Page: QueuesPage, ItemPage: QueuePage },
  { path: "schemas", label: "Schemas", icon: "schemas", Page: SchemasPage, ItemPage: SubjectPage },
  { path: "transactions", label: "Transactions", icon: "transactions", Page: TransactionsPage },
  { path: "locks", label: "Locks", icon: "lock", heading: "Coordination", Page: LocksPage, visible: readsPaths },
  { path: "keys", label: "Keys", icon: "key", Page: KeysPage, visible: readsPaths },
  { path: "users", label: "Users", icon: "shield", heading: "Security", Page: UsersPage },
  { path: "audit", label: "Audit log", icon: "audit", Page: AuditPage, visible: administers },
];

export function visibleSections(access: Access): Section[] {
  return SECTIONS.filter(({ visible }) => visible?.(access) ?? true);
}
