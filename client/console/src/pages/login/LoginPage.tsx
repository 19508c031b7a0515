import { FormEvent, useState } from "react";
import { ApiError } from "../../api/errors";
import { logInWithApiKey, logInWithPassword, Session } from "../../api/session";
import { Button } from "../../components/Button";
import { Command } from "../../components/Command";
import { Segmented, TextField } from "../../components/Form";
import { Logo } from "../../components/Icon";
import { ErrorNotice, Notice } from "../../components/States";
import { useAction } from "../../hooks/useAction";
import { capitalize } from "../../lib/format";

const CREDENTIALS = [
  ["password", "Password"],
  ["key", "API key"],
] as const;

export function LoginPage({ method, linkError }: { method: Session["login"]; linkError?: ApiError }) {
  return (
    <main className="centered">
      <div className="login">
        <Logo />
        <h1>Log in to Flotilla</h1>
        {method === "password" && <LoginForm />}
        {method === "link" && (
          <>
            <ErrorNotice error={linkError} />
            <p>Open the link that this command prints. A link works once; press Enter in its terminal for a new one.</p>
            <Command text="flotilla console" />
          </>
        )}
        {method === "none" && (
          <Notice tone="warning" title="Nobody can log in here">
            The gateway refuses anonymous users, and logins need TLS to the nodes. Set <code>cluster.ca</code> or{" "}
            <code>http.allow_anonymous</code> in its settings.
          </Notice>
        )}
      </div>
    </main>
  );
}

function LoginForm() {
  const [credential, setCredential] = useState<"password" | "key">("password");
  const [user, setUser] = useState("");
  const [password, setPassword] = useState("");
  const [key, setKey] = useState("");
  const { run, busy, error } = useAction();

  function submit(event: FormEvent) {
    event.preventDefault();
    run(() => (credential === "key" ? logInWithApiKey(key.trim()) : logInWithPassword(user.trim(), password)));
  }

  return (
    <form onSubmit={submit}>
      <Segmented label="Credential" value={credential} options={CREDENTIALS} onChange={setCredential} />
      {credential === "password" ? (
        <>
          <TextField label="User" autoComplete="username" autoFocus required value={user} onChange={setUser} />
          <TextField
            label="Password"
            type="password"
            autoComplete="current-password"
            required
            value={password}
            onChange={setPassword}
          />
        </>
      ) : (
        <TextField
          label="API key"
          type="password"
          placeholder="flk_…"
          autoFocus
          required
          value={key}
          onChange={setKey}
        />
      )}
      {error?.code === "unauthenticated" ? (
        <Notice tone="bad" title={capitalize(error.message)} />
      ) : (
        <ErrorNotice error={error} />
      )}
      <Button type="submit" variant="primary" disabled={busy} aria-busy={busy}>
        Log in
      </Button>
    </form>
  );
}
