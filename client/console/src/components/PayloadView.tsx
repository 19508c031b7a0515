import { useMemo, useState } from "react";
import { download } from "../lib/browser";
import { formatBytes } from "../lib/format";
import { tryParseDocument } from "../lib/json";
import { bytesOf, hexDump, hexOf, Payload, sourceOf } from "../lib/payload";
import { Badge } from "./Badge";
import { Button, CopyButton, IconButton } from "./Button";
import { Segmented } from "./Form";
import { JsonTree } from "./JsonTree";

type View = "JSON" | "Text" | "Hex";

const BYTES_PER_STEP = 16 * 1024;
const PREVIEW_CHARACTERS = 256;
const PREVIEW_HEX_BYTES = 32;

/** One line, for tables. */
export function PayloadPreview({ payload, nullText = "null" }: { payload: Payload; nullText?: string }) {
  if (payload === null) return <span className="absent">{nullText}</span>;
  if (payload === "") return <span className="absent">empty</span>;
  if (typeof payload === "string") {
    return (
      <span className="mono">
        {payload.length > PREVIEW_CHARACTERS ? `${payload.slice(0, PREVIEW_CHARACTERS)}…` : payload}
      </span>
    );
  }
  const bytes = bytesOf(payload);
  return (
    <>
      <Badge>binary</Badge>{" "}
      <span className="mono muted">
        {hexOf(bytes.subarray(0, PREVIEW_HEX_BYTES))}
        {bytes.length > PREVIEW_HEX_BYTES && " …"}
      </span>
    </>
  );
}

interface PayloadViewProps {
  title: string;
  payload: Payload;
  fileName: string;
  nullText?: string;
}

/** A key or value as JSON, text or hex. Copy and download always have all of it. */
export function PayloadView({ title, payload, fileName, nullText }: PayloadViewProps) {
  const bytes = useMemo(() => bytesOf(payload), [payload]);
  const json = useMemo(() => (typeof payload === "string" ? tryParseDocument(payload) : null), [payload]);
  const isText = typeof payload === "string";
  const views: View[] = json ? ["JSON", "Text", "Hex"] : ["Text", "Hex"];
  const [view, setView] = useState<View>(json ? "JSON" : isText ? "Text" : "Hex");

  return (
    <section className="payload" aria-label={title}>
      <header>
        <h3>{title}</h3>
        <span className="muted">{bytes.length > 0 && formatBytes(bytes.length)}</span>
        {bytes.length > 0 && (
          <>
            <Segmented
              label={`${title} format`}
              value={view}
              options={views.map((name) => [name, name])}
              onChange={setView}
            />
            <CopyButton text={sourceOf(payload)} label={`Copy ${title.toLowerCase()}${isText ? "" : " as base64"}`} />
            <IconButton
              icon="download"
              label={`Download ${title.toLowerCase()}`}
              onClick={() => download(fileName, bytes)}
            />
          </>
        )}
      </header>
      <div className="payload-body">
        {bytes.length === 0 && <PayloadPreview payload={payload} nullText={nullText} />}
        {bytes.length > 0 &&
          (json && view === "JSON" ? <JsonTree json={json} /> : <Bytes bytes={bytes} hex={view === "Hex"} />)}
      </div>
    </section>
  );
}

function Bytes({ bytes, hex }: { bytes: Uint8Array; hex: boolean }) {
  const [shown, setShown] = useState(BYTES_PER_STEP);
  const start = bytes.subarray(0, shown);
  const isCut = bytes.length > shown;
  return (
    <>
      <pre className={hex ? "hex" : undefined} tabIndex={0}>
        {hex ? hexDump(start) : new TextDecoder().decode(start, { stream: isCut })}
      </pre>
      {isCut && (
        <footer>
          The first {formatBytes(shown)} of {formatBytes(bytes.length)}
          <Button onClick={() => setShown(shown + BYTES_PER_STEP)}>Show more</Button>
        </footer>
      )}
    </>
  );
}
