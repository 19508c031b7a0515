import { Fragment, useState } from "react";
import { logOut } from "../api/session";
import { getToken } from "../api/token";
import { Badge } from "../components/Badge";
import { IconButton } from "../components/Button";
import { Icon, Logo } from "../components/Icon";
import { useAccess, useSession } from "../hooks/useSession";
import { useShortcut } from "../hooks/useShortcut";
import { setTheme, useTheme } from "../hooks/useTheme";
import { href } from "../lib/route";
import { JumpDialog } from "./JumpDialog";
import { Section, visibleSections } from "./sections";

/** On a narrow screen it is a bar with a menu. */
export function Sidebar({ current }: { current?: Section }) {
  const { clusterName, readOnly } = useSession();
  const sections = visibleSections(useAccess());
  const [menuOpen, setMenuOpen] = useState(false);
  const [jumping, setJumping] = useState(false);
  useShortcut("k", () => setJumping(true), true);

  return (
    <aside className={menuOpen ? "sidebar open" : "sidebar"}>
      <div className="brand">
        <Logo />
        <span>
          <strong>Flotilla</strong>
          <small>{clusterName}</small>
        </span>
        {readOnly && <Badge tone="warning">Read-only</Badge>}
        <IconButton
          icon={menuOpen ? "close" : "menu"}
          label="Menu"
          aria-expanded={menuOpen}
          onClick={() => setMenuOpen(!menuOpen)}
        />
      </div>
      <nav aria-label="Main" onClick={() => setMenuOpen(false)}>
        <button type="button" className="jump" onClick={() => setJumping(true)}>
          <Icon name="search" />
          Go to…
          <kbd>{navigator.userAgent.includes("Mac") ? "⌘K" : "Ctrl K"}</kbd>
        </button>
        {sections.map((section) => (
          <Fragment key={section.path}>
            {section.heading && <h2>{section.heading}</h2>}
            <a href={href([section.path])} aria-current={section === current ? "page" : undefined}>
              <Icon name={section.icon} />
              {section.label}
            </a>
          </Fragment>
        ))}
      </nav>
      <Account />
      {jumping && <JumpDialog sections={sections} onClose={() => setJumping(false)} />}
    </aside>
  );
}

function Account() {
  const { user, version } = useSession();
  const otherTheme = useTheme() === "dark" ? "light" : "dark";
  return (
    <footer>
      <span>
        {user && <strong>{user}</strong>}
        <small>Version {version}</small>
      </span>
      <IconButton
        icon={otherTheme === "dark" ? "moon" : "sun"}
        label={`Use the ${otherTheme} theme`}
        onClick={() => setTheme(otherTheme)}
      />
      {getToken() !== null && <IconButton icon="logout" label="Log out" onClick={logOut} />}
    </footer>
  );
}
