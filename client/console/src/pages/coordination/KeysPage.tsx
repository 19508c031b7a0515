import { KeyValue, listKeys, listRoots } from "../../api/coordination";
import { Badge } from "../../components/Badge";
import { Command } from "../../components/Command";
import { Dialog } from "../../components/Dialog";
import { DialogButton } from "../../components/DialogButton";
import { Card, Page } from "../../components/Layout";
import { Paged } from "../../components/Paged";
import { PayloadPreview, PayloadView } from "../../components/PayloadView";
import { Empty, Loaded } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { usePolling } from "../../hooks/useQuery";
import { useParameter } from "../../hooks/useRoute";
import { useAccess } from "../../hooks/useSession";
import { ANY } from "../../lib/access";
import { fromBase64 } from "../../lib/payload";
import { href, navigate, withParameters } from "../../lib/route";
import { DeleteKeyDialog, PutKeyDialog } from "./KeyDialogs";
import { PrefixForm } from "./PrefixForm";
import { ReadablePrefixes } from "./ReadablePrefixes";

const prefixHref = (prefix: string) => href(["keys"], { prefix });
const keyHref = ({ key }: KeyValue) => withParameters({ key });

const ROOT_COLUMNS: Column<string>[] = [
  {
    title: "Root",
    kind: "name",
    cell: (root) => (
      <a className="mono" href={prefixHref(root)}>
        <UserText text={root} />
      </a>
    ),
  },
];

const KEY_COLUMNS: Column<KeyValue>[] = [
  {
    title: "Key",
    cell: (entry) => (
      <>
        <a className="clipped mono" href={keyHref(entry)} title={entry.key}>
          <UserText text={entry.key} />
        </a>
        {entry.owner && <Badge title={`Owned by ${entry.owner}`}>Ephemeral</Badge>}
      </>
    ),
  },
  {
    title: "Value",
    kind: "name",
    secondary: true,
    cell: ({ value }) => <PayloadPreview payload={fromBase64(value)} />,
  },
  { title: "Revision", kind: "number", secondary: true, cell: ({ revision }) => revision },
  { title: "Actions", kind: "actions", cell: (entry) => <KeyActions entry={entry} /> },
];

export function KeysPage() {
  const [prefix] = useParameter("prefix");
  const access = useAccess();
  const create = access.allowsChange("WRITE", "PATH", ANY) && (
    <DialogButton label="Create key" icon="plus" variant="primary">
      {(close) => (
        <PutKeyDialog
          initialEntry={{ key: prefix.replace(/\/?$/, "/"), value: "", revision: "0", owner: "" }}
          onClose={close}
        />
      )}
    </DialogButton>
  );
  return (
    <Page
      title={prefix || "Keys"}
      parent={prefix ? { label: "Keys", href: prefixHref("") } : undefined}
      subtitle="The key-value store. The first part of a key's path is its root."
      actions={create}
    >
      <PrefixForm key={prefix} prefix={prefix} onChange={(next) => navigate(prefixHref(next))} />
      <Card>
        {prefix ? (
          <Paged<KeyValue> key={prefix} load={(token, signal) => listKeys(prefix, token, signal)}>
            {(entries) => <Keys entries={entries} />}
          </Paged>
        ) : access.allowsAll("READ", "PATH", "/") ? (
          <Roots />
        ) : (
          <ReadablePrefixes />
        )}
      </Card>
    </Page>
  );
}

function Roots() {
  const roots = usePolling("roots", listRoots);
  const empty = (
    <Empty icon="key" title="No keys yet">
      <Command text="flotilla kv put /app/setting VALUE" />
    </Empty>
  );
  return (
    <Loaded query={roots}>
      {(rows) => <Table rows={rows} columns={ROOT_COLUMNS} rowKey={String} rowHref={prefixHref} empty={empty} />}
    </Loaded>
  );
}

function Keys({ entries }: { entries: KeyValue[] }) {
  const [openKey, setOpenKey] = useParameter("key");
  const open = entries.find(({ key }) => key === openKey);
  return (
    <>
      <Table
        rows={entries}
        columns={KEY_COLUMNS}
        rowKey={({ key }) => key}
        rowHref={keyHref}
        pageSize={entries.length}
        empty={<Empty icon="search" title="No key has this prefix" />}
      />
      {open && (
        <Dialog title={open.key} variant="drawer" onClose={() => setOpenKey("")}>
          <div className="dialog-body">
            <PayloadView title="Value" payload={fromBase64(open.value)} fileName={open.key.slice(1)} />
          </div>
        </Dialog>
      )}
    </>
  );
}

function KeyActions({ entry }: { entry: KeyValue }) {
  if (!useAccess().allowsChange("WRITE", "PATH", entry.key)) return null;
  return (
    <>
      <DialogButton label={`Edit ${entry.key}`} icon="edit" variant="icon">
        {(close) => <PutKeyDialog initialEntry={entry} onClose={close} />}
      </DialogButton>
      <DialogButton label={`Delete ${entry.key}`} icon="trash" variant="icon">
        {(close) => <DeleteKeyDialog initialEntry={entry} onClose={close} />}
      </DialogButton>
    </>
  );
}
