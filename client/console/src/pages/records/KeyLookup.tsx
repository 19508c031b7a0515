import { lookUpKey } from "../../api/records";
import { Empty, Loaded } from "../../components/States";
import { useQuery } from "../../hooks/useQuery";
import { RecordTable } from "./RecordTable";
import { decodingOf, RecordView } from "./view";

/** A compacted topic has an index of its keys, so no scan is needed. */
export function KeyLookup({ topic, view }: { topic: string; view: RecordView }) {
  const lookup = useQuery([topic, view], (signal) => lookUpKey(topic, view.search, decodingOf(view), signal));
  return (
    <Loaded query={lookup}>
      {(record) =>
        record === null ? (
          <Empty icon="key" title="This key has no value">
            <p>It was never written, or its latest record is a tombstone.</p>
          </Empty>
        ) : (
          <>
            <div className="card-bar">
              <strong>The latest record of this key</strong>
            </div>
            <RecordTable records={[record]} />
          </>
        )
      }
    </Loaded>
  );
}
