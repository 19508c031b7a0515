import { isProviderUser, listUsers, User } from "../../api/security";
import { Badge } from "../../components/Badge";
import { DialogButton } from "../../components/DialogButton";
import { matchesFilter } from "../../components/Form";
import { Empty, Loaded } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { usePolling } from "../../hooks/useQuery";
import { useAccess } from "../../hooks/useSession";
import { formatAgo, plural, UNKNOWN } from "../../lib/format";
import { ApiKeysDialog } from "./ApiKeysDialog";
import { DeleteUserDialog, UserDialog } from "./UserDialogs";

const COLUMNS: Column<User>[] = [
  { title: "Name", kind: "name", sortBy: ({ name }) => name, cell: ({ name }) => <strong>{name}</strong> },
  {
    title: "Roles",
    secondary: true,
    cell: ({ roles }) => <span className="clipped">{roles.join(", ") || UNKNOWN}</span>,
  },
  {
    title: "Credentials",
    secondary: true,
    cell: ({ name, passwordSet, keys }) => (
      <>
        {passwordSet && <Badge>Password</Badge>}
        {keys.length > 0 && <Badge>{plural(keys.length, "API key")}</Badge>}
        {isProviderUser(name) && <Badge>Identity provider</Badge>}
        {!passwordSet && keys.length === 0 && !isProviderUser(name) && (
          <span className="muted">Certificate only</span>
        )}
      </>
    ),
  },
  {
    title: "Created",
    kind: "number",
    secondary: true,
    sortBy: (user) => Number(user.createTimeMs),
    cell: (user) => formatAgo(user.createTimeMs),
  },
  { title: "Actions", kind: "actions", cell: (user) => <Actions user={user} /> },
];

export function UserTable({ filter }: { filter: string }) {
  const users = usePolling("users", listUsers);
  const empty = <Empty icon="shield" title={filter ? "No user matches" : "No users yet"} />;
  return (
    <Loaded query={users}>
      {(all) => (
        <Table
          rows={all.filter(({ name }) => matchesFilter(name, filter))}
          columns={COLUMNS}
          rowKey={({ name }) => name}
          empty={empty}
        />
      )}
    </Loaded>
  );
}

function Actions({ user }: { user: User }) {
  const access = useAccess();
  return (
    <>
      {access.allowsChange("ALTER", "USER", user.name) && !isProviderUser(user.name) && (
        <>
          <DialogButton label={`API keys of ${user.name}`} icon="key" variant="icon">
            {(close) => <ApiKeysDialog user={user} onClose={close} />}
          </DialogButton>
          <DialogButton label={`Edit ${user.name}`} icon="edit" variant="icon">
            {(close) => <UserDialog initialUser={user} onClose={close} />}
          </DialogButton>
        </>
      )}
      {access.allowsChange("DELETE", "USER", user.name) && (
        <DialogButton label={`Delete ${user.name}`} icon="trash" variant="icon">
          {(close) => <DeleteUserDialog name={user.name} onClose={close} />}
        </DialogButton>
      )}
    </>
  );
}
