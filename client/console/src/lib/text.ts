// Users' text may hold characters that have no glyph, or that reorder the text around them.

/** Control characters but tab and LF, bidirectional controls, line and paragraph separators, and the byte order mark. */
export const CONTROL = /(?![\t\n])[\p{Cc}\p{Bidi_Control}\u2028\u2029\ufeff]/u;

const CONTROL_OR_BACKSLASH = new RegExp(`${CONTROL.source}|\\\\`, "gu");
const ESCAPE_SEQUENCE = /\\(?:[\\r]|x[0-7][\da-fA-F]|u(?![dD][89a-fA-F])[\da-fA-F]{4})/g;

/** Writes control characters as \r, \x00 or \u202e, and a backslash as two. */
export function escapeControls(text: string): string {
  return text.replace(CONTROL_OR_BACKSLASH, (character) => {
    if (character === "\\") return "\\\\";
    if (character === "\r") return "\\r";
    const code = character.charCodeAt(0);
    return code < 0x80 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u${code.toString(16).padStart(4, "0")}`;
  });
}

/** The inverse of escapeControls. A backslash that starts no escape sequence stays. */
export function unescapeControls(text: string): string {
  return text.replace(ESCAPE_SEQUENCE, (sequence) => {
    if (sequence === "\\\\") return "\\";
    return sequence === "\\r" ? "\r" : String.fromCharCode(parseInt(sequence.slice(2), 16));
  });
}

/** Cuts with an ellipsis, and never inside a surrogate pair. */
export function truncate(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax).replace(/\p{Cs}$/u, "")}…` : text;
}
