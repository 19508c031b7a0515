import { useEffect, useState } from "react";
import { isCompacted, PartitionDetails, Topic, unavailablePartitions } from "../../api/topics";
import { Card } from "../../components/Layout";
import { Query } from "../../hooks/useQuery";
import { useRoute } from "../../hooks/useRoute";
import { navigate, replaceRoute, topicHref, withParameters } from "../../lib/route";
import { KeyLookup } from "./KeyLookup";
import { RecordDrawer } from "./RecordDrawer";
import { RecordList } from "./RecordList";
import { RecordToolbar } from "./RecordToolbar";
import { parametersOf, RecordView, startsAtEnd, viewOf } from "./view";
import { RECORD_WRITTEN_EVENT } from "./WriteRecordDialog";

export function RecordsTab({ topic, partitions }: { topic: Topic; partitions: Query<PartitionDetails[]> }) {
  const { parameters } = useRoute();
  const { name } = topic.topic;
  const view = viewOf(parameters);
  const isLookup =
    isCompacted(topic) &&
    view.scope === "exact" &&
    view.search !== "" &&
    startsAtEnd(view) &&
    !view.partition &&
    !view.where;
  const live = parameters.live === "1" && startsAtEnd(view);
  const [reloads, setReloads] = useState(0);
  const reload = () => setReloads(reloads + 1);

  useEffect(() => {
    const reloadUnlessLive = () => live || setReloads((count) => count + 1);
    addEventListener(RECORD_WRITTEN_EVENT, reloadUnlessLive);
    return () => removeEventListener(RECORD_WRITTEN_EVENT, reloadUnlessLive);
  }, [live]);

  function show(next: RecordView, nextLive: boolean) {
    navigate(topicHref(name, { ...parametersOf(next), live: nextLive && startsAtEnd(next) ? "1" : undefined }));
  }

  const listKey = JSON.stringify([view, reloads]);
  return (
    <>
      <RecordToolbar
        topic={topic}
        view={view}
        live={live}
        onChange={(next) => show(next, live)}
        onToggleLive={() => show({ ...view, order: "newest", from: "", until: "", offset: "" }, !live)}
        onReload={reload}
      />
      <Card>
        {isLookup && !live ? (
          <KeyLookup key={listKey} topic={name} view={view} />
        ) : (
          <RecordList
            key={listKey}
            topic={topic}
            initialView={view}
            live={live}
            unavailable={unavailablePartitions(partitions.data ?? [])}
            onReload={reload}
          />
        )}
      </Card>
      {parameters.record && (
        <RecordDrawer
          topic={topic}
          id={parameters.record}
          view={view}
          onClose={() => replaceRoute(withParameters({ record: undefined }))}
        />
      )}
    </>
  );
}
