import { lookUpKey } from "../../api/records";
import { Empty, Loaded } from "../../components/States";
import { useQuery } from "../../hooks/useQuery";
import { RecordTable } from "./RecordTable";

/** A compacted topic has an index of its keys, so no scan is needed. */
export function KeyLookup({ topic, recordKey }: { topic: string; recordKey: string }) {
  const lookup = useQuery([topic, recordKey], (signal) => lookUpKey(topic, recordKey, signal));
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
