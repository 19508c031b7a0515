import { useState } from "react";
import { createUser, deleteUser, updateUser, User } from "../../api/security";
import { ActionDialog } from "../../components/ActionDialog";
import { TextField } from "../../components/Form";
import { useAccess } from "../../hooks/useSession";
import { flotilla } from "../../lib/command";
import { withWarnings } from "./warnings";

/** Edits `initialUser`, or creates one. */
export function UserDialog({ initialUser, onClose }: { initialUser?: User; onClose: () => void }) {
  const [user] = useState(initialUser); // a role that somebody else changes meanwhile must not be changed back
  const [name, setName] = useState(user?.name ?? "");
  const [password, setPassword] = useState("");
  const [rolesText, setRolesText] = useState(user?.roles.join(", ") ?? "");
  const assignsRoles = useAccess().allows("ADMIN", "CLUSTER");

  const roles = rolesText.split(/[\s,]+/).filter(Boolean);
  const newRoles = roles.filter((role) => !user?.roles.includes(role));
  const oldRoles = user?.roles.filter((role) => !roles.includes(role)) ?? [];
  const command = flotilla(
    user ? "user alter" : "user create",
    [name || "NAME"],
    password !== "" && "--password",
    newRoles.length > 0 && [user ? "--add-role" : "--role", newRoles.join(",")],
    oldRoles.length > 0 && ["--remove-role", oldRoles.join(",")],
  );
  const ready = user ? password !== "" || newRoles.length + oldRoles.length > 0 : name !== "";

  async function save() {
    if (!user) return withWarnings(`Created user ${name}`, await createUser(name, password, roles));
    return withWarnings(
      `Changed user ${name}`,
      await updateUser(name, { password: password || undefined, newRoles, oldRoles }),
    );
  }

  return (
    <ActionDialog
      title={user ? `Edit ${name}` : "Create user"}
      submitLabel={user && "Save"}
      command={command}
      ready={ready}
      onSubmit={save}
      onClose={onClose}
    >
      {!user && <TextField label="Name" value={name} onChange={setName} />}
      <TextField
        label={user ? "New password" : "Password"}
        type="password"
        autoComplete="new-password"
        help={user ? "Optional. A new password ends the user's logins." : "Optional. At least 8 characters."}
        value={password}
        onChange={setPassword}
      />
      {assignsRoles && (
        <TextField
          label="Roles"
          help="Separated by commas. A grant to role:NAME defines a role."
          value={rolesText}
          onChange={setRolesText}
        />
      )}
    </ActionDialog>
  );
}

export function DeleteUserDialog({ name, onClose }: { name: string; onClose: () => void }) {
  const remove = async () => withWarnings(`Deleted user ${name}`, await deleteUser(name));
  return (
    <ActionDialog
      title="Delete user"
      command={flotilla("user delete", [name])}
      confirmName={name}
      onSubmit={remove}
      onClose={onClose}
    >
      <p>
        Deletes <strong>{name}</strong> with its API keys, grants and quota. This cannot be undone.
      </p>
    </ActionDialog>
  );
}
