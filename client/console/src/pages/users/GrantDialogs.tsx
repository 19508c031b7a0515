import { useState } from "react";
import {
  Action,
  ACTIONS,
  addGrant,
  Grant,
  removeGrant,
  RESOURCE_KINDS,
  ResourceKind,
  SubjectGrant,
} from "../../api/security";
import { ActionDialog } from "../../components/ActionDialog";
import { Checkbox, SelectField, TextField } from "../../components/Form";
import { flotilla } from "../../lib/command";
import { formatEnum } from "../../lib/format";
import { withWarnings } from "./warnings";

export function actionOf({ action, kafka }: Grant): string {
  return kafka && action === "ACTION_ADMIN" ? "all" : action.replace("ACTION_", "").toLowerCase();
}

/** As the CLI writes it: "cluster", "topic:orders", "group:billing-*". */
export function resourceOf({ kind, name, prefix }: Grant): string {
  const kindName = kind.replace("RESOURCE_KIND_", "").toLowerCase();
  return kind === "RESOURCE_KIND_CLUSTER" ? kindName : `${kindName}:${name}${prefix ? "*" : ""}`;
}

function commandOf(verb: "grant" | "revoke", grant: SubjectGrant): string {
  const operands = [grant.subject || "SUBJECT", actionOf(grant), resourceOf(grant)];
  return flotilla(`acl ${verb}`, operands, grant.deny && "--deny", grant.kafka && "--kafka");
}

export function AddGrantDialog({ onClose }: { onClose: () => void }) {
  const [subject, setSubject] = useState("");
  const [action, setAction] = useState<Action>("READ");
  const [kind, setKind] = useState<ResourceKind>("TOPIC");
  const [pattern, setPattern] = useState("");
  const [deny, setDeny] = useState(false);

  const named = kind !== "CLUSTER";
  const name = named ? pattern.replace(/\*$/, "") : "";
  const grant: SubjectGrant = {
    subject,
    action: `ACTION_${action}`,
    kind: `RESOURCE_KIND_${kind}`,
    name,
    prefix: named && pattern.endsWith("*"),
    deny,
  };
  const add = async () => withWarnings("Added the grant", await addGrant(grant));

  return (
    <ActionDialog
      title="Add grant"
      command={commandOf("grant", grant)}
      ready={subject !== "" && (!named || pattern !== "")}
      onSubmit={add}
      onClose={onClose}
    >
      <TextField label="Subject" help="A user, role:NAME, or * for every user." value={subject} onChange={setSubject} />
      <div className="field-row">
        <SelectField
          label="Action"
          value={action}
          options={ACTIONS.map((value) => [value, formatEnum(value)])}
          onChange={setAction}
        />
        <SelectField
          label="Resource type"
          value={kind}
          options={RESOURCE_KINDS.map((value) => [value, formatEnum(value)])}
          onChange={setKind}
        />
      </div>
      {named && (
        <TextField
          label="Resource name"
          help="A name, a prefix that ends in *, or * for all."
          value={pattern}
          onChange={setPattern}
        />
      )}
      <Checkbox checked={deny} onChange={setDeny}>
        Deny, whatever other grants allow
      </Checkbox>
    </ActionDialog>
  );
}

export function RemoveGrantDialog({ grant, onClose }: { grant: SubjectGrant; onClose: () => void }) {
  async function remove() {
    await removeGrant(grant);
    return "Revoked the grant";
  }

  return (
    <ActionDialog
      title="Revoke grant"
      command={commandOf("revoke", grant)}
      onSubmit={remove}
      onClose={onClose}
    >
      <p>
        <strong>{grant.subject}</strong> loses the grant that {grant.deny ? "denies" : "allows"} {actionOf(grant)} on{" "}
        <code>{resourceOf(grant)}</code>.
      </p>
    </ActionDialog>
  );
}
