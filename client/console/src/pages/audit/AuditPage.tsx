import { AuditEvent, listAuditEvents } from "../../api/security";
import { Badge } from "../../components/Badge";
import { Button } from "../../components/Button";
import { Card, Page } from "../../components/Layout";
import { Paged } from "../../components/Paged";
import { Empty } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { UserText } from "../../components/UserText";
import { refreshQueries } from "../../hooks/useQuery";
import { formatClock, formatEnum, formatTime, formatZone } from "../../lib/format";

const COLUMNS: Column<AuditEvent & { index: number }>[] = [
  {
    title: "Time",
    cell: ({ timeMs }) => (
      <span className="muted">
        <span className="secondary">{formatTime(timeMs).slice(0, 11)}</span>
        {formatClock(Number(timeMs))} {formatZone(Number(timeMs))}
      </span>
    ),
  },
  {
    title: "User",
    cell: ({ user }) => (
      <strong className="clipped">
        <UserText text={user} />
      </strong>
    ),
  },
  { title: "Address", secondary: true, cell: ({ address }) => <span className="muted">{address}</span> },
  { title: "Call", cell: ({ call }) => call.slice(call.indexOf("/") + 1) },
  { title: "Outcome", cell: (event) => <Outcome event={event} /> },
  {
    title: "Detail",
    kind: "name",
    cell: ({ detail }) => (
      <details className="mono">
        <summary>
          <span>
            <UserText text={detail} />
          </span>
        </summary>
      </details>
    ),
  },
];

export function AuditPage() {
  const empty = (
    <Empty icon="audit" title="No audit events">
      <p>The audit log is written once the cluster has a user.</p>
    </Empty>
  );
  const refresh = (
    <Button icon="refresh" onClick={refreshQueries}>
      Refresh
    </Button>
  );
  return (
    <Page title="Audit log" subtitle="Administrative changes and refused calls, newest first." actions={refresh}>
      <Card>
        <Paged load={listAuditEvents}>
          {(events) => (
            <Table
              rows={events.map((event, index) => ({ ...event, index }))}
              columns={COLUMNS}
              rowKey={({ index }) => index}
              pageSize={events.length}
              empty={empty}
            />
          )}
        </Paged>
      </Card>
    </Page>
  );
}

function Outcome({ event: { kind, outcome, count } }: { event: AuditEvent }) {
  const times = Number(count) > 1 ? ` ×${count}` : "";
  if (kind !== "AUDIT_KIND_CHANGE") {
    return (
      <Badge tone={kind === "AUDIT_KIND_REFUSED" ? "bad" : "warning"} title={outcome}>
        {formatEnum(kind, "AUDIT_KIND_") + times}
      </Badge>
    );
  }
  return outcome === "OK" ? (
    <Badge tone="good">OK{times}</Badge>
  ) : (
    <Badge tone="warning">{formatEnum(outcome) + times}</Badge>
  );
}
