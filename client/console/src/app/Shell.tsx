import { useEffect, useRef } from "react";
import { Empty } from "../components/States";
import { Toasts } from "../components/Toasts";
import { useRoute } from "../hooks/useRoute";
import { href } from "../lib/route";
import { ErrorBoundary } from "./ErrorBoundary";
import { Section, SECTIONS } from "./sections";
import { Sidebar } from "./Sidebar";

export function Shell() {
  const [first = "", name] = useRoute().path;
  const section = SECTIONS.find(({ path }) => path === first);
  const pageId = `${first}/${name ?? ""}`;
  const main = useRef<HTMLElement>(null);

  useEffect(() => {
    scrollTo(0, 0);
    if (!document.querySelector("dialog")) main.current?.focus({ preventScroll: true });
  }, [pageId]);

  return (
    <div className="shell">
      <Sidebar current={section} />
      <main ref={main} tabIndex={-1}>
        <ErrorBoundary key={pageId}>
          <Content section={section} name={name} />
        </ErrorBoundary>
      </main>
      <Toasts />
    </div>
  );
}

function Content({ section, name }: { section?: Section; name?: string }) {
  if (section && name === undefined) return <section.Page />;
  if (section?.ItemPage && name !== undefined) return <section.ItemPage name={name} />;
  return (
    <Empty icon="search" title="Page not found">
      <a href={href([])}>Go to the overview</a>
    </Empty>
  );
}
