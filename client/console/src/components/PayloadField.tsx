import { useId } from "react";
import { formatBytes } from "../lib/format";
import { bytesOf, fromBase64, isValid, Payload, sourceOf, toBase64 } from "../lib/payload";
import { Button } from "./Button";
import { Segmented } from "./Form";
import { TextArea } from "./TextArea";

type Encoding = "text" | "base64" | "null";

interface PayloadFieldProps {
  label: string;
  payload: Payload;
  onChange: (payload: Payload) => void;
  rows: number;
  nullLabel?: string; // absent: null cannot be chosen
}

const EDITABLE_CHARACTERS_MAX = 128 * 1024;

/** Edits a key or value as text or base64. Its bytes stay as they are until the user types. */
export function PayloadField({ label, payload, onChange, rows, nullLabel }: PayloadFieldProps) {
  const id = useId();
  const source = sourceOf(payload);
  const encoding: Encoding = payload === null ? "null" : typeof payload === "string" ? "text" : "base64";
  const options: [Encoding, string][] = [
    ["text", "Text"],
    ["base64", "Base64"],
  ];
  if (nullLabel) options.push(["null", nullLabel]);

  return (
    <div className="field">
      <div className="field-header">
        <label htmlFor={id}>{label}</label>
        <Segmented
          label={`${label} encoding`}
          value={encoding}
          options={options}
          onChange={(chosen) => onChange(convert(payload, chosen))}
        />
      </div>
      {source.length > EDITABLE_CHARACTERS_MAX && isValid(payload) ? (
        <div className="field-header muted">
          {formatBytes(bytesOf(payload).length)}, too large to edit here. It is written unchanged.
          <Button onClick={() => onChange("")}>Clear</Button>
        </div>
      ) : (
        <TextArea
          id={id}
          rows={rows}
          value={source}
          placeholder={payload === null ? "null" : undefined}
          aria-invalid={!isValid(payload)}
          onChange={(text) => onChange(encoding === "base64" ? { base64: text.trim() } : text)}
        />
      )}
      {!isValid(payload) && <small className="invalid">This is not valid base64.</small>}
    </div>
  );
}

/** Keeps the bytes where it can. Bytes that are not UTF-8 become their base64 as text. */
function convert(payload: Payload, encoding: Encoding): Payload {
  if (encoding === "null") return null;
  if (payload === null || typeof payload === "string")
    return encoding === "text" ? (payload ?? "") : { base64: toBase64(payload) };
  if (encoding === "base64") return payload;
  return sourceOf(isValid(payload) ? fromBase64(payload.base64) : payload);
}
