import { useState } from "react";
import { GroupPartition, skipRecord } from "../../api/groups";
import { ActionDialog } from "../../components/ActionDialog";
import { DialogButton } from "../../components/DialogButton";
import { useAccess } from "../../hooks/useSession";
import { flotilla } from "../../lib/command";
import { partitionName } from "./names";
import { NextRecord, useNextRecord } from "./NextRecord";

export function SkipButton({ group, row, variant }: { group: string; row: GroupPartition; variant?: "icon" }) {
  const allowed = useAccess().allowsChange("ALTER", "GROUP", group);
  if (!allowed || row.offset === undefined || row.lagRecords === "0") return null;
  return (
    <DialogButton label="Skip record" icon="skip" variant={variant}>
      {(close) => <SkipRecordDialog group={group} initialRow={row} onClose={close} />}
    </DialogButton>
  );
}

function SkipRecordDialog({
  group,
  initialRow,
  onClose,
}: {
  group: string;
  initialRow: GroupPartition;
  onClose: () => void;
}) {
  const [row] = useState(initialRow); // the record that the user confirms must not change meanwhile
  const next = useNextRecord(row);
  const offset = next.error ? row.offset : next.data?.offset;

  async function skip() {
    const skipped = offset !== undefined && (await skipRecord(group, row, offset));
    return skipped
      ? `Skipped offset ${offset} of ${partitionName(row)}`
      : "The group has committed the record meanwhile";
  }

  return (
    <ActionDialog
      title="Skip record"
      command={flotilla("group skip", [group, partitionName(row)])}
      confirmName={group}
      ready={offset !== undefined}
      onSubmit={skip}
      onClose={onClose}
    >
      <p>
        The group continues after this record of <strong>{partitionName(row)}</strong>. The record stays in the topic.
      </p>
      <NextRecord topic={row.topic.name} query={next} />
    </ActionDialog>
  );
}
