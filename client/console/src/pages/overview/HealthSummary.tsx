import { useState } from "react";
import { Health, HealthStatus } from "../../api/cluster";
import { Badge, Tone } from "../../components/Badge";
import { Message } from "../../components/Command";
import { Icon, IconName } from "../../components/Icon";
import { capitalize, formatEnum, plural } from "../../lib/format";
import { topicHref } from "../../lib/route";

const STATUSES: Record<HealthStatus, { tone: Tone; icon: IconName; title: string }> = {
  HEALTH_STATUS_OK: { tone: "good", icon: "ok", title: "The cluster is healthy" },
  HEALTH_STATUS_WARNING: { tone: "warning", icon: "alert", title: "The cluster needs attention" },
  HEALTH_STATUS_FAILED: { tone: "bad", icon: "error", title: "The cluster is failing" },
  HEALTH_STATUS_UNSPECIFIED: { tone: "neutral", icon: "info", title: "The cluster's health is unknown" },
};
const PROBLEMS_SHOWN = 4;

export function HealthSummary({ health }: { health: Health }) {
  const [showAll, setShowAll] = useState(false);
  const { tone, icon, title } = STATUSES[health.status];
  const problems = showAll ? health.problems : health.problems.slice(0, PROBLEMS_SHOWN);

  return (
    <div className="health">
      <header className={`tone-${tone}`}>
        <Icon name={icon} />
        <h2>{title}</h2>
        <span className="muted">{describePartitions(health)}</span>
      </header>
      <ul>
        {problems.map(({ severity, kind, message, topic }, index) => (
          <li key={index}>
            <Badge tone={severity === "HEALTH_STATUS_OK" ? "neutral" : STATUSES[severity].tone}>
              {formatEnum(kind)}
            </Badge>
            <span>
              <Message text={capitalize(message)} />{" "}
              {topic && topic.topicNamespace !== "system" && (
                <a href={topicHref(topic.name, { tab: "partitions" })}>Show partitions</a>
              )}
            </span>
          </li>
        ))}
        {problems.length < health.problems.length && (
          <li>
            <button type="button" className="link" onClick={() => setShowAll(true)}>
              Show all {health.problems.length} problems
            </button>
          </li>
        )}
      </ul>
    </div>
  );
}

function describePartitions({ status, partitionsLeaderless, partitionsUnderReplicated }: Health): string {
  const faults = [
    partitionsLeaderless > 0 && `${plural(partitionsLeaderless, "partition")} without a leader`,
    partitionsUnderReplicated > 0 && plural(partitionsUnderReplicated, "under-replicated partition"),
  ];
  return faults.filter(Boolean).join(" · ") || (status === "HEALTH_STATUS_OK" ? "All replicas are in sync" : "");
}
