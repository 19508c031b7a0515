/** A key, value or header value: text if it is valid UTF-8, else base64. */
export type Payload = string | { base64: string } | null;

const HEX_ROW_BYTES = 16;

export function bytesOf(payload: Payload): Uint8Array {
  if (payload === null) return new Uint8Array();
  if (typeof payload === "string") return new TextEncoder().encode(payload);
  return Uint8Array.from(atob(payload.base64), (character) => character.charCodeAt(0));
}

export function toBase64(payload: Payload): string {
  return btoa(Array.from(bytesOf(payload), (byte) => String.fromCharCode(byte)).join(""));
}

export function fromBase64(base64: string): Payload {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytesOf({ base64 }));
  } catch {
    return { base64 };
  }
}

export function isValid(payload: Payload): boolean {
  if (payload === null || typeof payload === "string") return true;
  return payload.base64.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(payload.base64);
}

/** Binary formats are often valid UTF-8. Of the control characters, text has only white space and ESC. */
export function looksLikeText(payload: Payload): boolean {
  return typeof payload === "string" && !/(?!\s)\p{Cc}/u.test(payload.split("\x1b").join(""));
}

/** Compares the bytes, whatever their encoding. */
export function isSame(a: Payload, b: Payload): boolean {
  if (a === null || b === null) return a === b;
  return isValid(a) && isValid(b) && toBase64(a) === toBase64(b);
}

/** The text itself, or the base64 of bytes. */
export function sourceOf(payload: Payload): string {
  return typeof payload === "string" ? payload : (payload?.base64 ?? "");
}

export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** Rows of position, bytes and printable ASCII. */
export function hexDump(bytes: Uint8Array): string {
  const rows = [];
  for (let start = 0; start < bytes.length; start += HEX_ROW_BYTES) {
    const row = bytes.subarray(start, start + HEX_ROW_BYTES);
    const ascii = Array.from(row, (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "·")).join("");
    rows.push(`${start.toString(16).padStart(6, "0")}  ${hexOf(row).padEnd(HEX_ROW_BYTES * 3)} ${ascii}`);
  }
  return rows.join("\n");
}
