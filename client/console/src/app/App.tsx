import { useEffect, useMemo, useSyncExternalStore } from "react";
import { ApiError } from "../api/errors";
import { UNAUTHENTICATED_EVENT } from "../api/http";
import { getSession, logOut, Session } from "../api/session";
import { getToken, subscribeToToken } from "../api/token";
import { Failure } from "../components/States";
import { refreshQueries, useQuery } from "../hooks/useQuery";
import { SessionContext } from "../hooks/useSession";
import { TrafficMeter } from "../lib/traffic";
import { LoginPage } from "../pages/login/LoginPage";
import { Shell } from "./Shell";

export function App({ linkError }: { linkError?: ApiError }) {
  const token = useSyncExternalStore(subscribeToToken, getToken);
  const { data: session, error } = useQuery(token, (signal) => getSession(token, signal));

  useEffect(() => {
    addEventListener(UNAUTHENTICATED_EVENT, checkSession);
    return () => removeEventListener(UNAUTHENTICATED_EVENT, checkSession);
  }, []);

  useEffect(() => {
    if (token !== null && session?.authenticated === false) logOut();
  }, [token, session]);

  if (session?.authenticated) return <LoggedIn session={session} />;
  if (session) return <LoginPage method={session.login} linkError={linkError} />;
  return (
    <main className="centered">
      {error ? <Failure error={error} /> : <span className="spinner" role="status" aria-label="Loading" />}
    </main>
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
