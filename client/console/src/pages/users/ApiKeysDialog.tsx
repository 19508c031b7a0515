import { useState } from "react";
import { createApiKey, deleteApiKey, User } from "../../api/security";
import { ActionDialog } from "../../components/ActionDialog";
import { CopyButton } from "../../components/Button";
import { Dialog } from "../../components/Dialog";
import { DialogButton } from "../../components/DialogButton";
import { Card } from "../../components/Layout";
import { Empty, Notice } from "../../components/States";
import { Column, Table } from "../../components/Table";
import { flotilla } from "../../lib/command";
import { formatAgo } from "../../lib/format";

export function ApiKeysDialog({ user: { name, keys }, onClose }: { user: User; onClose: () => void }) {
  const [newKey, setNewKey] = useState("");

  const columns: Column<User["keys"][number]>[] = [
    { title: "Key ID", kind: "name", cell: ({ keyId }) => <span className="mono">{keyId}</span> },
    { title: "Created", cell: ({ createTimeMs }) => formatAgo(createTimeMs) },
    { title: "Actions", kind: "actions", cell: ({ keyId }) => <Revoke user={name} keyId={keyId} /> },
  ];

  async function create() {
    setNewKey(await createApiKey(name));
    return "Created an API key";
  }

  const createButton = (
    <DialogButton label="Create API key" icon="plus">
      {(close) => (
        <ActionDialog
          title="Create API key"
          command={flotilla("user add-key", [name])}
          onSubmit={create}
          onClose={close}
        >
          <p>
            The key has all permissions of <strong>{name}</strong>.
          </p>
        </ActionDialog>
      )}
    </DialogButton>
  );

  return (
    <Dialog title={`API keys of ${name}`} actions={createButton} onClose={onClose}>
      <div className="dialog-body">
        {newKey && (
          <Notice tone="good" title="Copy the key now. It is shown only once.">
            <div className="row">
              <span className="mono">{newKey}</span>
              <CopyButton text={newKey} label="Copy key" />
            </div>
          </Notice>
        )}
        <Card>
          <Table
            rows={keys}
            columns={columns}
            rowKey={({ keyId }) => keyId}
            empty={<Empty icon="key" title="No API keys" />}
          />
        </Card>
      </div>
    </Dialog>
  );
}

function Revoke({ user, keyId }: { user: string; keyId: string }) {
  async function revoke() {
    await deleteApiKey(user, keyId);
    return `Revoked API key ${keyId}`;
  }

  return (
    <DialogButton label="Revoke" variant="quiet">
      {(close) => (
        <ActionDialog
          title="Revoke API key"
          command={flotilla("user delete-key", [user, keyId])}
          confirmName={keyId}
          onSubmit={revoke}
          onClose={close}
        >
          <p>Clients that use this key fail at once. This cannot be undone.</p>
        </ActionDialog>
      )}
    </DialogButton>
  );
}
