import { useEffect, useState } from "react";
import { Button } from "../../components/Button";
import { Dialog } from "../../components/Dialog";
import { SelectField } from "../../components/Form";
import { ErrorNotice, Notice } from "../../components/States";
import { useAction } from "../../hooks/useAction";
import { download } from "../../lib/browser";
import { formatBytes, plural } from "../../lib/format";
import { bytesOf } from "../../lib/payload";
import { EXPORT_BYTES_MAX, EXPORT_RECORDS_MAX, readForExport, toCsv } from "./export";
import { RecordView } from "./view";

const FORMATS = [
  ["jsonl", "JSON lines"],
  ["csv", "CSV"],
] as const;

/** Closing the dialog cancels the download. */
export function DownloadDialog({ topic, view, onClose }: { topic: string; view: RecordView; onClose: () => void }) {
  const [format, setFormat] = useState<"jsonl" | "csv">("jsonl");
  const [progress, setProgress] = useState<{ count: number; cut?: boolean }>();
  const { run, busy, error } = useAction();
  const [controller] = useState(() => new AbortController());
  useEffect(() => () => controller.abort(), [controller]);

  async function save() {
    setProgress({ count: 0 });
    const { lines, cut } = await readForExport(topic, view, (count) => setProgress({ count }), controller.signal);
    const text = format === "csv" ? toCsv(lines) : lines.map((line) => `${line}\n`).join("");
    download(`${topic}.${format}`, bytesOf(text));
    setProgress({ count: lines.length, cut });
  }

  return (
    <Dialog title="Download records" onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          run(save);
        }}
      >
        <div className="dialog-body">
          <p>
            The file has the records that match, in the list's order, with whole values. It ends after{" "}
            {plural(EXPORT_RECORDS_MAX, "record")} or {formatBytes(EXPORT_BYTES_MAX)}.
          </p>
          <SelectField label="Format" value={format} options={FORMATS} onChange={setFormat} />
          {progress && !error && (
            <Notice
              tone={busy ? "neutral" : progress.cut ? "warning" : "good"}
              title={`${busy ? "Read" : "Downloaded"} ${plural(progress.count, "record")}`}
            >
              {progress.cut &&
                "The limit was reached, and more records match. Narrow the search, or use flotilla consume."}
            </Notice>
          )}
        </div>
        <ErrorNotice error={error} />
        <footer>
          <Button onClick={onClose}>{busy ? "Cancel" : "Close"}</Button>
          <Button type="submit" variant="primary" disabled={busy} aria-busy={busy}>
            Download
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}
