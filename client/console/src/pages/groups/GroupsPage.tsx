import { listGroups } from "../../api/groups";
import { Command } from "../../components/Command";
import { matchesFilter, SearchInput } from "../../components/Form";
import { Card, Page } from "../../components/Layout";
import { Empty, Loaded } from "../../components/States";
import { usePolling } from "../../hooks/useQuery";
import { useParameter } from "../../hooks/useRoute";
import { plural } from "../../lib/format";
import { GroupTable } from "./GroupTable";

export function GroupsPage() {
  const groups = usePolling("groups", listGroups);
  const [filter, setFilter] = useParameter("q");
  const empty = filter ? (
    <Empty icon="search" title="No group matches" />
  ) : (
    <Empty icon="groups" title="No groups yet">
      <p>A consumer group appears when its first member joins.</p>
      <Command text="flotilla consume TOPIC --group NAME" />
    </Empty>
  );

  return (
    <Page title="Groups" subtitle="Consumer groups of Flotilla's and Kafka's clients.">
      <div className="toolbar">
        <SearchInput label="Search groups" value={filter} onChange={setFilter} />
        <span className="muted">{groups.data && plural(groups.data.length, "group")}</span>
      </div>
      <Card>
        <Loaded query={groups}>
          {(all) => <GroupTable groups={all.filter(({ group }) => matchesFilter(group, filter))} empty={empty} />}
        </Loaded>
      </Card>
    </Page>
  );
}
