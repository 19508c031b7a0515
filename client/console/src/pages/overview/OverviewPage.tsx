import { useState } from "react";
import { getHealth, Health, listNodes } from "../../api/cluster";
import { hasReason } from "../../api/errors";
import { listGroups } from "../../api/groups";
import { Card, Page, Stat, Stats } from "../../components/Layout";
import { Loaded } from "../../components/States";
import { usePolling } from "../../hooks/useQuery";
import { useAccess, useTraffic } from "../../hooks/useSession";
import { formatBytes, formatCompact, formatCount, plural, sum, UNKNOWN } from "../../lib/format";
import { href } from "../../lib/route";
import { HealthSummary } from "./HealthSummary";
import { LaggingGroups } from "./LaggingGroups";
import { NodeTable } from "./NodeTable";
import { RackTrafficCard } from "./RackTrafficCard";
import { TrafficCharts } from "./TrafficCharts";

export function OverviewPage() {
  const access = useAccess();
  const [seesCluster, setSeesCluster] = useState(
    access.allows("DESCRIBE", "CLUSTER") && access.allowsAll("DESCRIBE", "TOPIC"),
  );
  const health = usePolling(seesCluster, async (signal) => (seesCluster ? getHealth(signal) : null));
  const nodes = usePolling(seesCluster, async (signal) => (seesCluster ? listNodes(signal) : []));
  // The session omits a denial whose resource the user may not describe.
  if (seesCluster && [health, nodes].some(({ error }) => hasReason(error, "PERMISSION_DENIED"))) setSeesCluster(false);
  const groups = usePolling("groups", listGroups);
  const traffic = useTraffic();

  const topics = traffic.data?.topics;
  const sizeKnown = topics?.every(({ stats }) => stats?.partitionsUnknown === 0);
  const lagKnown = groups.data?.every(({ lag }) => lag?.partitionsUnknown === 0);

  return (
    <Page
      title="Overview"
      subtitle={
        !seesCluster &&
        "The topics and groups that you may describe. Health and nodes need describe on the cluster and on all topics."
      }
    >
      {seesCluster && (
        <Card>
          {/* An old "healthy" would mislead. */}
          <Loaded<Health | null> query={health.error ? { error: health.error } : health}>
            {(data) => data && <HealthSummary health={data} />}
          </Loaded>
        </Card>
      )}
      <Stats>
        {seesCluster && (
          <Stat
            label="Nodes alive"
            value={health.data?.controllerNodeId ? `${health.data.nodesAlive} of ${health.data.nodes}` : UNKNOWN}
            note={health.data && describeController(health.data)}
          />
        )}
        <Stat
          label="Topics"
          value={formatCount(topics?.length)}
          note={topics && plural(sum(topics.map((topic) => topic.partitionCount)), "partition")}
        />
        <Stat
          label="Size"
          value={formatBytes(sizeKnown ? sum(topics?.map(({ stats }) => stats?.sizeBytes) ?? []) : undefined)}
          note="Before replication"
        />
        <Stat
          label="Total lag"
          value={formatCompact(lagKnown ? sum(groups.data?.map(({ lag }) => lag?.lagRecords) ?? []) : undefined)}
          note={groups.data && `Records, in ${plural(groups.data.length, "group")}`}
        />
      </Stats>
      <Loaded query={traffic}>{({ history }) => <TrafficCharts history={history} />}</Loaded>
      <div className="columns">
        {seesCluster && (
          <Card title="Nodes">
            <Loaded query={nodes}>{(data) => <NodeTable nodes={data} />}</Loaded>
          </Card>
        )}
        <Card title="Groups with the most lag" aside={<a href={href(["groups"])}>All groups</a>}>
          <Loaded query={groups}>{(data) => <LaggingGroups groups={data} />}</Loaded>
        </Card>
      </div>
      {nodes.data?.some((node) => node.rack) && <RackTrafficCard />}
    </Page>
  );
}

/** Only the controller detects that a node has died. */
function describeController({ controllerNodeId }: Health): string {
  return controllerNodeId ? `Controller: node ${controllerNodeId}` : "Not known without a controller";
}
