import { ReactNode, useEffect } from "react";
import { Icon } from "./Icon";
import { UserText } from "./UserText";

export interface Link {
  label: string;
  href: string;
}

interface PageProps {
  title: string;
  parent?: Link;
  subtitle?: ReactNode;
  actions?: ReactNode;
  children: ReactNode;
}

export function Page({ title, parent, subtitle, actions, children }: PageProps) {
  useEffect(() => {
    document.title = `${title} · Flotilla`;
  }, [title]);

  return (
    <div className="page">
      <header className="page-header">
        <div>
          <div className="page-title">
            {parent && (
              <>
                <a href={parent.href}>{parent.label}</a>
                <Icon name="right" />
              </>
            )}
            <h1>
              <UserText text={title} />
            </h1>
          </div>
          <div className="page-subtitle">{subtitle}</div>
        </div>
        <div className="row">{actions}</div>
      </header>
      {children}
    </div>
  );
}

export function Tabs({ tabs, current }: { tabs: Link[]; current: string }) {
  return (
    <nav className="tabs" aria-label="Views">
      {tabs.map(({ label, href }) => (
        <a key={href} href={href} aria-current={label === current ? "page" : undefined}>
          {label}
        </a>
      ))}
    </nav>
  );
}

export function Card({ title, aside, children }: { title?: string; aside?: ReactNode; children: ReactNode }) {
  return (
    <section className="card" aria-label={title}>
      {title && (
        <header>
          <h2>{title}</h2>
          {aside}
        </header>
      )}
      {children}
    </section>
  );
}

export function Stats({ children }: { children: ReactNode }) {
  return <dl className="stats">{children}</dl>;
}

export function Stat({ label, value, note }: { label: string; value: ReactNode; note?: ReactNode }) {
  return (
    <div>
      <dt>{label}</dt>
      <dd className="stat-value">{value}</dd>
      <dd className="stat-note">{note}</dd>
    </div>
  );
}
