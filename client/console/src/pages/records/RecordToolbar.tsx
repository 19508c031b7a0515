import { FormEvent, useEffect, useState } from "react";
import { Topic } from "../../api/topics";
import { Button, IconButton } from "../../components/Button";
import { Input, numberOptions, SearchInput, Select } from "../../components/Form";
import { formatZone, toLocalIsoTime } from "../../lib/format";
import { RecordView, SCOPES } from "./view";

type Start = "newest" | "oldest" | "time" | "offset";

const STARTS: [Start, string][] = [
  ["newest", "Newest first"],
  ["oldest", "Oldest first"],
  ["time", "From a time"],
  ["offset", "From an offset"],
];
const DEFAULT_LOOKBACK_MS = 10 * 60_000;

interface Props {
  topic: Topic;
  view: RecordView;
  live: boolean;
  onChange: (view: RecordView) => void;
  onToggleLive: () => void;
  onReload: () => void;
}

/** Choices apply at once, and typed text on Enter. */
export function RecordToolbar({ topic, view, live, onChange, onToggleLive, onReload }: Props) {
  const [search, setSearch] = useDraft(view.search);
  const [offset, setOffset] = useDraft(view.offset);
  const [time, setTime] = useDraft(toLocalTime(view.from));
  const start: Start = view.offset ? "offset" : view.from ? "time" : view.order;
  const typed: RecordView = { ...view, search, offset, from: time ? new Date(time).toISOString() : view.from };

  function changeStart(chosen: Start) {
    const cleared: RecordView = { ...typed, order: chosen === "newest" ? "newest" : "oldest", from: "", offset: "" };
    if (chosen === "time")
      cleared.from = new Date(Math.floor((Date.now() - DEFAULT_LOOKBACK_MS) / 1000) * 1000).toISOString();
    onChange(chosen === "offset" ? { ...cleared, offset: "0", partition: view.partition || "0" } : cleared);
  }

  function changeSearch(text: string) {
    setSearch(text);
    if (text === "") onChange({ ...view, search: "" });
  }

  function submit(event: FormEvent) {
    event.preventDefault();
    if (JSON.stringify(typed) === JSON.stringify(view)) onReload();
    else onChange(typed);
  }

  const partitions = numberOptions(topic.partitionCount, "Partition");
  if (start !== "offset" || view.partition === "") partitions.unshift(["", "All partitions"]);

  return (
    <form className="toolbar" onSubmit={submit}>
      <span className="joined">
        <SearchInput
          label={view.scope === "exact" ? "Look up a key" : "Search records"}
          value={search}
          onChange={changeSearch}
        />
        <Select
          label="Search in"
          value={view.scope}
          options={SCOPES}
          onChange={(scope) => onChange({ ...typed, scope })}
        />
      </span>
      <Select label="Start" value={start} options={STARTS} onChange={changeStart} />
      {start === "time" && (
        <span className="row">
          <Input
            aria-label="Time"
            type="datetime-local"
            step="any"
            max="9999-12-31T23:59"
            value={time}
            onChange={setTime}
          />
          <small>{formatZone(Date.parse(time))}</small>
        </span>
      )}
      {start === "offset" && (
        <Input
          aria-label="Offset"
          className="offset"
          inputMode="numeric"
          pattern="\d+"
          required
          value={offset}
          onChange={setOffset}
        />
      )}
      <Select
        label="Partition"
        value={view.partition}
        options={partitions}
        onChange={(partition) => onChange({ ...typed, partition })}
      />
      <IconButton type="submit" icon="refresh" label="Apply and reload" />
      <Button icon={live ? "pause" : "play"} aria-pressed={live} onClick={onToggleLive}>
        Live tail
      </Button>
    </form>
  );
}

/** Text that the user edits. It follows `applied` when that changes. */
function useDraft(applied: string): [string, (draft: string) => void] {
  const [draft, setDraft] = useState(applied);
  useEffect(() => setDraft(applied), [applied]);
  return [draft, setDraft];
}

/** Empty for a relative time such as -10m, which a link may have. */
function toLocalTime(isoTime: string): string {
  if (!/^\d{4}-/.test(isoTime)) return "";
  const lacksZone = /T[\d:.]+$/.test(isoTime); // UTC for the gateway, but local time for Date.parse
  return toLocalIsoTime(Date.parse(lacksZone ? `${isoTime}Z` : isoTime)).replace(".000", "");
}
