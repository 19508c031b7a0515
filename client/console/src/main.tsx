import { createRoot } from "react-dom/client";
import { toApiError } from "./api/errors";
import { logInWithLink } from "./api/session";
import { resumeSignIn } from "./api/signIn";
import { getToken, requestTokenFromOtherTabs } from "./api/token";
import { App } from "./app/App";
import "./console.css";
import { startTheme } from "./hooks/useTheme";
import { replaceRoute } from "./lib/route";

/** `flotilla console` prints an address that ends in #link=CODE. */
function linkCode(): string | undefined {
  return /^#link=(.+)$/.exec(location.hash)?.[1];
}

async function findToken(): Promise<void> {
  const code = linkCode();
  if (code !== undefined) replaceRoute("#/");
  if (getToken() === null) requestTokenFromOtherTabs();
  await (code === undefined ? resumeSignIn() : logInWithLink(code));
}

async function start(): Promise<void> {
  startTheme();
  const loginError = await findToken().then(() => undefined, toApiError);
  addEventListener("hashchange", () => linkCode() !== undefined && location.reload());
  createRoot(document.getElementById("root") as HTMLElement).render(<App loginError={loginError} />);
}

void start();
