import { createContext, useContext } from "react";
import { Session } from "../api/session";
import { listTopicsWithStats } from "../api/topics";
import { Access } from "../lib/access";
import { Traffic, TrafficMeter } from "../lib/traffic";
import { Query, usePolling } from "./useQuery";

/** What belongs to one login. */
export interface SessionScope {
  session: Session;
  meter: TrafficMeter;
}

export const SessionContext = createContext<SessionScope | null>(null);

function useScope(): SessionScope {
  const scope = useContext(SessionContext);
  if (scope === null) throw new Error("SessionContext is missing");
  return scope;
}

export function useSession(): Session {
  return useScope().session;
}

export function useAccess(): Access {
  return new Access(useSession());
}

export function useTraffic(): Query<Traffic> {
  const { meter } = useScope();
  return usePolling("traffic", async (signal) => meter.addSample(await listTopicsWithStats(signal), Date.now()));
}
