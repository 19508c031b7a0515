import { ReactNode, useMemo, useState } from "react";
import { download } from "../lib/browser";
import { formatBytes } from "../lib/format";
import { decodeStrings, tryParseDocument, tryParseJson } from "../lib/json";
import { bytesOf, hexDump, hexOf, looksLikeText, Payload, sourceOf } from "../lib/payload";
import { truncate } from "../lib/text";
import { Badge } from "./Badge";
import { Button, CopyButton, IconButton } from "./Button";
import { Segmented } from "./Form";
import { JsonTree } from "./JsonTree";
import { UserText } from "./UserText";

type View = "Decoded" | "JSON" | "Text" | "Hex";

const BYTES_PER_STEP = 16 * 1024;
const PREVIEW_CHARACTERS = 256;
const PREVIEW_HEX_BYTES = 32;

/** One line, for tables. */
export function PayloadPreview({ payload, nullText = "null" }: { payload: Payload; nullText?: string }) {
  if (payload === null) return <span className="absent">{nullText}</span>;
  if (payload === "") return <span className="absent">empty</span>;
  if (typeof payload === "string") {
    const line = decodeStrings(truncate(payload, PREVIEW_CHARACTERS)).replace(/\r\n/g, "\n");
    return (
      <span className="mono">
        <UserText text={line} />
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
  decoded?: string; // the payload as JSON, if it is encoded
  children?: ReactNode; // notes above the content
}

/** A key or value as JSON, text or hex. Copy and download always have all of it; a download is never decoded. */
export function PayloadView({ title, payload, fileName, nullText, decoded, children }: PayloadViewProps) {
  const bytes = useMemo(() => bytesOf(payload), [payload]);
  const json = useMemo(() => {
    if (decoded !== undefined) return tryParseJson(decoded);
    return typeof payload === "string" ? tryParseDocument(payload) : null;
  }, [payload, decoded]);
  const jsonView = decoded === undefined ? "JSON" : "Decoded";
  const isText = typeof payload === "string";
  const views: View[] = json ? [jsonView, "Text", "Hex"] : ["Text", "Hex"];
  const [view, setView] = useState<View>(json ? jsonView : looksLikeText(payload) ? "Text" : "Hex");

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
            {view === "Decoded" ? (
              <CopyButton text={decoded ?? ""} label={`Copy ${title.toLowerCase()} as JSON`} />
            ) : (
              <CopyButton text={sourceOf(payload)} label={`Copy ${title.toLowerCase()}${isText ? "" : " as base64"}`} />
            )}
            <IconButton
              icon="download"
              label={`Download ${title.toLowerCase()}`}
              onClick={() => download(fileName, bytes)}
            />
          </>
        )}
      </header>
      {children}
      <div className="payload-body">
        {bytes.length === 0 && <PayloadPreview payload={payload} nullText={nullText} />}
        {bytes.length > 0 &&
          (json && view === jsonView ? (
            <JsonTree json={json} />
          ) : (
            <Bytes bytes={bytes} toHex={view === "Hex" ? hexDump : undefined} />
          ))}
      </div>
    </section>
  );
}

/** All of a header's name or value, wrapped. */
export function PayloadText({ payload }: { payload: Payload }) {
  if (payload === null || payload === "") return <PayloadPreview payload={payload} />;
  if (typeof payload === "string") return <Bytes bytes={bytesOf(payload)} />;
  return (
    <>
      <Badge>binary</Badge>
      <Bytes bytes={bytesOf(payload)} toHex={hexOf} />
    </>
  );
}

/** As text, unless `toHex` is given. */
function Bytes({ bytes, toHex }: { bytes: Uint8Array; toHex?: (bytes: Uint8Array) => string }) {
  const [shown, setShown] = useState(BYTES_PER_STEP);
  const start = bytes.subarray(0, shown);
  const isCut = bytes.length > shown;
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  return (
    <>
      <pre className={toHex && "hex"} tabIndex={0}>
        {toHex ? toHex(start) : <UserText text={decoder.decode(start, { stream: isCut })} />}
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
