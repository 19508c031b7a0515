import { FormEvent, useState } from "react";
import { Topic } from "../../api/topics";
import { Button, IconButton } from "../../components/Button";
import { DialogButton } from "../../components/DialogButton";
import { Checkbox, Input, numberOptions, SearchInput, Select } from "../../components/Form";
import { formatZone, toLocalIsoTime } from "../../lib/format";
import { DownloadDialog } from "./DownloadDialog";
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
  const [until, setUntil] = useDraft(toLocalTime(view.until));
  const [where, setWhere] = useDraft(view.where);
  const [integerHeaders, setIntegerHeaders] = useDraft(view.integerHeaders);
  const start: Start = view.offset ? "offset" : view.from ? "time" : view.order;
  const typed: RecordView = {
    ...view,
    search,
    offset,
    where,
    integerHeaders,
    from: time ? new Date(time).toISOString() : view.from,
    until: until === toLocalTime(view.until) ? view.until : until && new Date(until).toISOString(),
  };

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
    <>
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
        {start === "time" && <TimeInput label="Time" value={time} applied={view.from} onChange={setTime} />}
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
      <div className="toolbar">
        <form className="toolbar record-options" onSubmit={submit}>
          <Input
            aria-label="Filter by field"
            placeholder="Filter by field: total>=100"
            disabled={view.raw}
            value={where}
            onChange={setWhere}
          />
          <span className="muted">Until</span>
          <TimeInput label="Until" value={until} applied={view.until} onChange={setUntil} />
          <Input
            aria-label="Integer headers"
            placeholder="Integer headers: a,b"
            value={integerHeaders}
            onChange={setIntegerHeaders}
          />
          <Checkbox checked={view.integerKey} onChange={(integerKey) => onChange({ ...typed, integerKey })}>
            Integer key
          </Checkbox>
          <Checkbox checked={view.raw} onChange={(raw) => onChange({ ...typed, raw })}>
            Raw
          </Checkbox>
          <button type="submit" hidden />
        </form>
        <DialogButton label="Download records" icon="download" variant="icon">
          {(close) => <DownloadDialog topic={topic.topic.name} view={view} onClose={close} />}
        </DialogButton>
      </div>
    </>
  );
}

/** `applied` is named if the input cannot show it, as with the relative time -10m. */
function TimeInput(props: { label: string; value: string; applied: string; onChange: (time: string) => void }) {
  const { label, value, applied, onChange } = props;
  return (
    <span className="row">
      <Input
        aria-label={label}
        type="datetime-local"
        step="any"
        max="9999-12-31T23:59"
        value={value}
        onChange={onChange}
      />
      <small>{applied && !value && !toLocalTime(applied) ? applied : formatZone(Date.parse(value))}</small>
    </span>
  );
}

/** Text that the user edits. It follows `applied` when that changes. */
function useDraft(applied: string): [string, (draft: string) => void] {
  const [draft, setDraft] = useState(applied);
  const [followed, setFollowed] = useState(applied);
  if (followed !== applied) {
    setFollowed(applied);
    setDraft(applied);
  }
  return [draft, setDraft];
}

/** Empty for a relative time such as -10m, which a link may have. */
function toLocalTime(isoTime: string): string {
  if (!/^\d{4}-/.test(isoTime)) return "";
  const lacksZone = /T[\d:.]+$/.test(isoTime); // UTC for the gateway, but local time for Date.parse
  return toLocalIsoTime(Date.parse(lacksZone ? `${isoTime}Z` : isoTime)).replace(".000", "");
}
