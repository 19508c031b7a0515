import { abortTransaction, listTransactions, Transaction } from "../../api/transactions";
import { ActionDialog } from "../../components/ActionDialog";
import { Status } from "../../components/Badge";
import { DialogButton } from "../../components/DialogButton";
import { Card, Page } from "../../components/Layout";
import { Empty, Loaded } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { usePolling } from "../../hooks/useQuery";
import { useAccess } from "../../hooks/useSession";
import { flotilla } from "../../lib/command";
import { formatAgo, formatDuration, formatEnum, UNKNOWN } from "../../lib/format";

const isOpen = ({ state }: Transaction) => state === "TRANSACTION_STATE_ONGOING";

const COLUMNS: Column<Transaction>[] = [
  {
    title: "Transactional ID",
    kind: "name",
    sortBy: (row) => row.transactionalId,
    cell: (row) => (
      <strong>
        <UserText text={row.transactionalId || row.transactionId} />
      </strong>
    ),
  },
  {
    title: "State",
    cell: (row) => (
      <Status tone={isOpen(row) ? "accent" : "neutral"}>{formatEnum(row.state, "TRANSACTION_STATE_")}</Status>
    ),
  },
  {
    title: "Topics",
    secondary: true,
    cell: (row) => (
      <span className="clipped muted">{row.topics.map(({ topic }) => topic.name).join(", ") || UNKNOWN}</span>
    ),
  },
  { title: "User", secondary: true, cell: (row) => row.user || UNKNOWN },
  {
    title: "Started",
    kind: "number",
    secondary: true,
    sortBy: (row) => -Number(row.startTimeMs),
    cell: (row) => formatAgo(row.startTimeMs),
  },
  {
    title: "Times out in",
    kind: "number",
    secondary: true,
    cell: (row) => (isOpen(row) ? formatDuration(row.timeoutLeftMs) : UNKNOWN),
  },
  { title: "Actions", kind: "actions", cell: (row) => <Abort transaction={row} /> },
];

export function TransactionsPage() {
  const transactions = usePolling("transactions", listTransactions);
  const empty = (
    <Empty icon="transactions" title="No open transactions">
      <p>A transaction is listed here until it is committed or aborted.</p>
    </Empty>
  );
  return (
    <Page title="Transactions" subtitle="An open transaction holds read-committed consumers at the last stable offset.">
      <Card>
        <Loaded query={transactions}>
          {(rows) => <Table rows={rows} columns={COLUMNS} rowKey={(row) => row.transactionId} empty={empty} />}
        </Loaded>
      </Card>
    </Page>
  );
}

function Abort({ transaction }: { transaction: Transaction }) {
  const { transactionalId, transactionId } = transaction;
  const name = transactionalId || transactionId;
  const access = useAccess();
  const allowed = transactionalId
    ? access.allowsChange("ALTER", "TRANSACTIONAL_ID", transactionalId)
    : access.allowsChange("ALTER", "CLUSTER");
  if (!allowed || !isOpen(transaction)) return null;

  const command = transactionalId
    ? flotilla("transaction abort", [transactionalId])
    : flotilla("transaction abort", [], "--id", transactionId);

  async function abort() {
    await abortTransaction(transaction);
    return `Aborted transaction ${name}`;
  }

  return (
    <DialogButton label="Abort" variant="quiet">
      {(close) => (
        <ActionDialog title="Abort transaction" command={command} confirmName={name} onSubmit={abort} onClose={close}>
          <p>Its records and pending offsets are discarded, and its producer cannot commit it.</p>
        </ActionDialog>
      )}
    </DialogButton>
  );
}
