import { Group } from "../../api/groups";
import { DialogButton } from "../../components/DialogButton";
import { Card, Page, Stat, Stats } from "../../components/Layout";
import { Loaded } from "../../components/States";
import { Series, TimeChart } from "../../components/TimeChart";
import { useAccess } from "../../hooks/useSession";
import { COUNT_AXIS, DURATION_AXIS } from "../../lib/axes";
import { capitalize, formatAgo, formatCount, formatDuration, plural } from "../../lib/format";
import { href } from "../../lib/route";
import { DeleteGroupDialog } from "./DeleteGroupDialog";
import { GroupStatus } from "./GroupTable";
import { MemberTable } from "./MemberTable";
import { OffsetTable } from "./OffsetTable";
import { ResetOffsetsDialog } from "./ResetOffsetsDialog";
import { StuckPartitions } from "./StuckPartitions";
import { GroupWithHistory, Lag, useGroup } from "./useGroup";

export function GroupPage({ name }: { name: string }) {
  const query = useGroup(name);
  const group = query.data?.group;
  return (
    <Page
      title={name}
      parent={{ label: "Groups", href: href(["groups"]) }}
      subtitle={group && describe(group)}
      actions={group && <Actions group={group} />}
    >
      <Loaded query={query}>{(data) => <Details {...data} />}</Loaded>
    </Page>
  );
}

function describe({ type, protocol, partitions }: Group): string {
  const kind = type === "GROUP_TYPE_CLASSIC" ? "Classic group" : "Consumer group";
  const topics = new Set(partitions.map(({ topic }) => topic.name));
  return [
    kind,
    protocol && `${protocol} protocol`,
    plural(topics.size, "topic"),
    plural(partitions.length, "partition"),
  ]
    .filter(Boolean)
    .join(" · ");
}

function Actions({ group }: { group: Group }) {
  const access = useAccess();
  return (
    <>
      {access.allowsChange("DELETE", "GROUP", group.group) && (
        <DialogButton label="Delete" icon="trash">
          {(close) => <DeleteGroupDialog group={group} onClose={close} />}
        </DialogButton>
      )}
      {access.allowsChange("ALTER", "GROUP", group.group) && group.partitions.length > 0 && (
        <DialogButton label="Reset offsets" icon="refresh" variant="primary">
          {(close) => <ResetOffsetsDialog group={group} onClose={close} />}
        </DialogButton>
      )}
    </>
  );
}

function Details({ group, lag, history }: GroupWithHistory) {
  function series(label: string, field: keyof Lag): Series[] {
    return [{ label, points: history.map((point) => ({ x: point.timeMs, y: point[field] ?? NaN })) }];
  }

  return (
    <>
      <Stats>
        <Stat label="State" value={<GroupStatus state={group.state} />} note={plural(group.members.length, "member")} />
        <Stat label="Lag" value={formatCount(lag.records)} note="Records" />
        <Stat label="Time lag" value={formatDuration(lag.milliseconds)} note="Oldest unconsumed record" />
        <Stat label="Last rebalance" value={formatAgo(group.lastChangeTimeMs)} note={rebalanceReason(group)} />
      </Stats>
      <StuckPartitions group={group} />
      <div className="columns">
        <TimeChart title="Lag in records" series={series("Total", "records")} axis={COUNT_AXIS} />
        <TimeChart title="Lag in time" series={series("Largest", "milliseconds")} axis={DURATION_AXIS} />
      </div>
      <Card title="Partitions">
        <OffsetTable group={group} />
      </Card>
      <Card title="Members">
        <MemberTable members={group.members} />
      </Card>
    </>
  );
}

function rebalanceReason({ lastChange, lastChangeTookMs }: Group): string {
  return (
    capitalize(lastChange) +
    (lastChange && Number(lastChangeTookMs) > 0 ? ` (took ${formatDuration(lastChangeTookMs)})` : "")
  );
}
