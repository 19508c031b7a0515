import { DialogButton } from "../../components/DialogButton";
import { SearchInput } from "../../components/Form";
import { Card, Page, Tabs } from "../../components/Layout";
import { Notice } from "../../components/States";
import { useParameter } from "../../hooks/useRoute";
import { useAccess, useSession } from "../../hooks/useSession";
import { ANY } from "../../lib/access";
import { href } from "../../lib/route";
import { AddGrantDialog } from "./GrantDialogs";
import { GrantTable } from "./GrantTable";
import { UserDialog } from "./UserDialogs";
import { UserTable } from "./UserTable";

const TABS = [
  { label: "Users", href: href(["users"]) },
  { label: "Grants", href: href(["users"], { tab: "grants" }) },
];

export function UsersPage() {
  const access = useAccess();
  const { permissions } = useSession();
  const [filter, setFilter] = useParameter("q");
  const showsGrants = useParameter("tab")[0] === "grants";

  const addGrant = access.allowsChange("ADMIN", "CLUSTER") && (
    <DialogButton key="grant" label="Add grant" icon="plus" variant="primary">
      {(close) => <AddGrantDialog onClose={close} />}
    </DialogButton>
  );
  const createUser = access.allowsChange("CREATE", "USER", ANY) && (
    <DialogButton key="user" label="Create user" icon="plus" variant="primary">
      {(close) => <UserDialog onClose={close} />}
    </DialogButton>
  );

  return (
    <Page title="Users" actions={showsGrants ? addGrant : createUser}>
      {access.allows("ADMIN", "CLUSTER") && <Tabs tabs={TABS} current={showsGrants ? "Grants" : "Users"} />}
      {!permissions && (
        <Notice tone="neutral" title="Permissions are off">
          Every caller may do everything. Grants apply after <code>flotilla auth enable</code>.
        </Notice>
      )}
      <div className="toolbar">
        <SearchInput label={showsGrants ? "Search grants" : "Search users"} value={filter} onChange={setFilter} />
      </div>
      <Card>{showsGrants ? <GrantTable filter={filter} /> : <UserTable filter={filter} />}</Card>
    </Page>
  );
}
