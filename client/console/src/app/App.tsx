import { useEffect, useMemo, useState, useSyncExternalStore } from "react";
import { ApiError } from "../api/errors";
import { UNAUTHENTICATED_EVENT } from "../api/http";
import { getSession, Session } from "../api/session";
import { sessionOf } from "../api/signIn";
import { discardToken, getToken, LOGOUT_EVENT, subscribeToToken } from "../api/token";
import { Failure } from "../components/States";
import { refreshQueries, useQuery } from "../hooks/useQuery";
import { SessionContext } from "../hooks/useSession";
import { TrafficMeter } from "../lib/traffic";
import { LoginPage } from "../pages/login/LoginPage";
import { LoginDialog } from "./LoginDialog";
import { Shell } from "./Shell";

export function App({ loginError }: { loginError?: ApiError }) {
  const token = useSyncExternalStore(subscribeToToken, getToken);
  const { data: session, error } = useQuery(sessionOf(token), (signal) => getSession(token, signal));
  const authenticated = session?.authenticated === true;
  // Its page stays mounted after the login has expired, so that an open form survives.
  const [lastSession, setLastSession] = useState<Session>();
  if (authenticated && session !== lastSession) setLastSession(session);

  useEffect(() => {
    const closePage = () => setLastSession(undefined);
    addEventListener(LOGOUT_EVENT, closePage);
    return () => removeEventListener(LOGOUT_EVENT, closePage);
  }, []);

  useEffect(() => {
    if (!authenticated) return;
    addEventListener(UNAUTHENTICATED_EVENT, checkSession);
    return () => removeEventListener(UNAUTHENTICATED_EVENT, checkSession);
  }, [authenticated]);

  useEffect(() => {
    if (session?.authenticated === false) discardToken();
  }, [session]);

  const login = session ? (
    <LoginPage method={session.login} loginError={loginError} expiredUser={lastSession?.user} />
  ) : (
    <main className="centered">
      {error ? <Failure error={error} /> : <span className="spinner" role="status" aria-label="Loading" />}
    </main>
  );
  if (!lastSession) return login;
  return (
    <>
      <LoggedIn key={lastSession.user} session={lastSession} />
      {!authenticated && <LoginDialog>{login}</LoginDialog>}
    </>
  );
}

function LoggedIn({ session }: { session: Session }) {
  const meter = useMemo(() => new TrafficMeter(), []);
  const scope = useMemo(() => ({ session, meter }), [session, meter]);
  return (
    <SessionContext.Provider value={scope}>
      <Shell />
    </SessionContext.Provider>
  );
}

/** A 401 does not always end the session: nodes without TLS also refuse to set a password with it. */
function checkSession(): void {
  getSession(getToken()).then(
    ({ authenticated }) => authenticated || refreshQueries(),
    () => undefined, // the next 401 checks again
  );
}
