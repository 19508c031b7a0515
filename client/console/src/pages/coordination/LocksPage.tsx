import { useState } from "react";
import { forceUnlock, listLocks, Lock } from "../../api/coordination";
import { ActionDialog } from "../../components/ActionDialog";
import { Badge } from "../../components/Badge";
import { Command } from "../../components/Command";
import { DialogButton } from "../../components/DialogButton";
import { Checkbox } from "../../components/Form";
import { Card, Page } from "../../components/Layout";
import { Empty, Loaded } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { usePolling } from "../../hooks/useQuery";
import { useParameter } from "../../hooks/useRoute";
import { useAccess } from "../../hooks/useSession";
import { flotilla } from "../../lib/command";
import { formatCount, formatDuration, formatEnum, plural, UNKNOWN } from "../../lib/format";
import { PrefixForm } from "./PrefixForm";
import { ReadablePrefixes } from "./ReadablePrefixes";

const COLUMNS: Column<Lock>[] = [
  {
    title: "Name",
    kind: "name",
    sortBy: (lock) => lock.name,
    cell: (lock) => (
      <span className="mono">
        <UserText text={lock.name} />
      </span>
    ),
  },
  { title: "Holder", cell: (lock) => <Holder lock={lock} /> },
  {
    title: "Mode",
    secondary: true,
    cell: ({ holders: [holder] }) => (holder ? formatEnum(holder.mode, "LOCK_MODE_") : UNKNOWN),
  },
  {
    title: "Fencing token",
    kind: "number",
    secondary: true,
    cell: ({ holders: [holder] }) => (holder && holder.token !== "0" ? holder.token : UNKNOWN),
  },
  {
    title: "Held for",
    kind: "number",
    secondary: true,
    cell: ({ holders: [holder] }) => formatDuration(holder?.ageMs),
  },
  {
    title: "Waiters",
    kind: "number",
    secondary: true,
    sortBy: (lock) => lock.waiterCount,
    cell: (lock) => formatCount(lock.waiterCount),
  },
  { title: "Actions", kind: "actions", cell: (lock) => <ReleaseButton lock={lock} /> },
];

export function LocksPage() {
  const [prefix, setPrefix] = useParameter("prefix");
  const readsAll = useAccess().allowsAll("READ", "PATH");
  return (
    <Page title="Locks" subtitle="Locks, semaphores and elections that have holders or waiters.">
      <PrefixForm key={prefix} prefix={prefix} onChange={setPrefix} />
      <Card>{prefix || readsAll ? <Locks prefix={prefix} /> : <ReadablePrefixes />}</Card>
    </Page>
  );
}

function Locks({ prefix }: { prefix: string }) {
  const locks = usePolling(prefix, (signal) => listLocks(prefix, signal));
  const empty = (
    <Empty icon="lock" title="No lock is held">
      <Command text="flotilla lock run /jobs/nightly -- COMMAND" />
    </Empty>
  );
  return (
    <Loaded query={locks}>
      {(rows) => <Table rows={rows} columns={COLUMNS} rowKey={(lock) => lock.name} empty={empty} />}
    </Loaded>
  );
}

function Holder({
  lock: {
    holders: [holder],
    holderCount,
  },
}: {
  lock: Lock;
}) {
  return (
    <>
      <span className="clipped">
        <UserText text={holder?.owner ?? UNKNOWN} />
      </span>
      {holderCount > 1 && <Badge>+{holderCount - 1}</Badge>}
      {holder?.revoked && <Badge tone="warning">Revoked</Badge>}
    </>
  );
}

function ReleaseButton({ lock }: { lock: Lock }) {
  if (!useAccess().allowsChange("ADMIN", "PATH", lock.name) || lock.holderCount === 0) return null;
  return (
    <DialogButton label="Release" variant="quiet">
      {(close) => <ReleaseDialog initialLock={lock} onClose={close} />}
    </DialogButton>
  );
}

function ReleaseDialog({ initialLock, onClose }: { initialLock: Lock; onClose: () => void }) {
  const [lock] = useState(initialLock); // a later holder keeps the lock
  const [now, setNow] = useState(false);

  async function release() {
    return (await forceUnlock(lock, now)) ? `Revoked ${lock.name}` : "The holder has released the lock meanwhile";
  }

  return (
    <ActionDialog
      title="Release lock"
      command={flotilla("lock release", [lock.name], "--force", now && "--now")}
      confirmName={lock.name}
      onSubmit={release}
      onClose={onClose}
    >
      <p>
        Revokes the lock from <strong>{lock.holders[0]?.owner}</strong>
        {lock.holderCount > 1 && ` and ${plural(lock.holderCount - 1, "other holder")}`}. The next waiter gets it when
        the holders have stopped or their sessions have expired.
      </p>
      <Checkbox checked={now} onChange={setNow}>
        Do not wait: the holders are known to be dead
      </Checkbox>
    </ActionDialog>
  );
}
