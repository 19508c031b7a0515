import { useState } from "react";
import { deleteGroup, Group } from "../../api/groups";
import { ActionDialog } from "../../components/ActionDialog";
import { Checkbox } from "../../components/Form";
import { flotilla } from "../../lib/command";
import { plural } from "../../lib/format";
import { href, navigate } from "../../lib/route";

export function DeleteGroupDialog({ group: { group, members }, onClose }: { group: Group; onClose: () => void }) {
  const [force, setForce] = useState(false);

  async function remove() {
    await deleteGroup(group, force);
    navigate(href(["groups"]));
    return `Deleted group ${group}`;
  }

  return (
    <ActionDialog
      title="Delete group"
      command={flotilla("group delete", [group], force && "--force")}
      confirmName={group}
      ready={force || members.length === 0}
      onSubmit={remove}
      onClose={onClose}
    >
      <p>
        Deletes <strong>{group}</strong> and its committed offsets. This cannot be undone.
      </p>
      {members.length > 0 && (
        <Checkbox checked={force} onChange={setForce}>
          Delete although the group has {plural(members.length, "active member")}
        </Checkbox>
      )}
    </ActionDialog>
  );
}
