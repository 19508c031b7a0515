import { KeyboardEvent, useState } from "react";
import { listGroups } from "../api/groups";
import { listQueues } from "../api/queues";
import { listTopics } from "../api/topics";
import { Dialog } from "../components/Dialog";
import { Input, matchesFilter } from "../components/Form";
import { Icon, IconName } from "../components/Icon";
import { ErrorNotice } from "../components/States";
import { UserText } from "../components/UserText";
import { useQuery } from "../hooks/useQuery";
import { groupHref, href, navigate, queueHref, topicHref } from "../lib/route";
import { Section } from "./sections";

interface Target {
  label: string;
  kind: string;
  icon: IconName;
  href: string;
}

const SHOWN_MAX = 8;

/** Goes to a page, topic, group or queue by keyboard. */
export function JumpDialog({ sections, onClose }: { sections: Section[]; onClose: () => void }) {
  const [filter, setFilter] = useState("");
  const [selected, setSelected] = useState(0);
  const topics = useQuery("topics", listTopics);
  const groups = useQuery("groups", listGroups);
  const queues = useQuery("queues", listQueues); // its error is not shown: a cluster below feature level 8 has none

  const targets: Target[] = [
    ...sections.map(({ label, icon, path }) => ({ label, kind: "Page", icon, href: href([path]) })),
    ...(topics.data ?? []).map(({ topic }): Target => ({
      label: topic.name,
      kind: "Topic",
      icon: "topics",
      href: topicHref(topic.name),
    })),
    ...(groups.data ?? []).map(({ group }): Target => ({
      label: group,
      kind: "Group",
      icon: "groups",
      href: groupHref(group),
    })),
    ...(queues.data ?? []).map(({ queue }): Target => ({
      label: queue,
      kind: "Queue",
      icon: "queues",
      href: queueHref(queue),
    })),
  ];
  const matches = targets.filter(({ label }) => matchesFilter(label, filter)).slice(0, SHOWN_MAX);
  const loading = [topics, groups, queues].some(({ data, error }) => !data && !error);

  function onKeyDown(event: KeyboardEvent) {
    const target = matches[selected];
    if (event.key === "ArrowDown") setSelected(Math.min(selected + 1, matches.length - 1));
    else if (event.key === "ArrowUp") setSelected(Math.max(selected - 1, 0));
    else if (event.key === "Enter" && target) go(target);
    else return;
    event.preventDefault();
  }

  function go(target: Target) {
    onClose();
    navigate(target.href);
  }

  function changeFilter(text: string) {
    setFilter(text);
    setSelected(0);
  }

  return (
    <Dialog title="Go to" variant="palette" onClose={onClose}>
      <Input
        role="combobox"
        aria-label="Page, topic, group or queue"
        aria-expanded
        aria-controls="jump-targets"
        aria-activedescendant={`jump-${selected}`}
        placeholder="Go to a page, topic, group or queue…"
        value={filter}
        onChange={changeFilter}
        onKeyDown={onKeyDown}
      />
      <ErrorNotice error={topics.error ?? groups.error} />
      <ul id="jump-targets" role="listbox">
        {matches.map((target, index) => (
          <li
            key={target.href}
            id={`jump-${index}`}
            role="option"
            aria-selected={index === selected}
            onClick={() => go(target)}
          >
            <Icon name={target.icon} />
            <span>
              <UserText text={target.label} />
            </span>
            <small>{target.kind}</small>
          </li>
        ))}
        {matches.length === 0 && <li className="muted">{loading ? "Loading…" : "No matches"}</li>}
      </ul>
    </Dialog>
  );
}
