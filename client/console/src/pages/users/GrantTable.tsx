import { listGrants, SubjectGrant } from "../../api/security";
import { Badge } from "../../components/Badge";
import { DialogButton } from "../../components/DialogButton";
import { matchesFilter } from "../../components/Form";
import { Empty, Loaded } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { usePolling } from "../../hooks/useQuery";
import { useAccess } from "../../hooks/useSession";
import { actionOf, RemoveGrantDialog, resourceOf } from "./GrantDialogs";

const textOf = (grant: SubjectGrant) =>
  `${grant.subject} ${actionOf(grant)} ${resourceOf(grant)}${grant.deny ? " --deny" : ""}${grant.kafka ? " --kafka" : ""}`;

const COLUMNS: Column<SubjectGrant>[] = [
  {
    title: "Subject",
    sortBy: ({ subject }) => subject,
    cell: ({ subject }) => <strong className="clipped">{subject === "*" ? "Every user" : subject}</strong>,
  },
  {
    title: "Action",
    sortBy: actionOf,
    cell: (grant) => (
      <Badge tone={grant.deny ? "bad" : "good"}>
        {grant.deny ? "Deny" : "Allow"} {actionOf(grant)}
        {grant.kafka && " (Kafka ACL)"}
      </Badge>
    ),
  },
  {
    title: "Resource",
    kind: "name",
    sortBy: resourceOf,
    cell: (grant) => <span className="mono">{resourceOf(grant)}</span>,
  },
  { title: "Actions", kind: "actions", cell: (grant) => <Remove grant={grant} /> },
];

export function GrantTable({ filter }: { filter: string }) {
  const grants = usePolling("grants", listGrants);
  const empty = <Empty icon="shield" title={filter ? "No grant matches" : "No grants yet"} />;
  return (
    <Loaded query={grants}>
      {(all) => (
        <Table
          rows={all.filter((grant) => matchesFilter(textOf(grant), filter))}
          columns={COLUMNS}
          rowKey={textOf}
          empty={empty}
        />
      )}
    </Loaded>
  );
}

function Remove({ grant }: { grant: SubjectGrant }) {
  if (!useAccess().allowsChange("ADMIN", "CLUSTER")) return null;
  return (
    <DialogButton label={`Revoke ${textOf(grant)}`} icon="trash" variant="icon">
      {(close) => <RemoveGrantDialog grant={grant} onClose={close} />}
    </DialogButton>
  );
}
