import { CONTROL, escapeControls } from "../lib/text";

const RTL_LETTER = String.raw`[\u0590-\u061b\u061d-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]`;
// A phrase continues over spaces, numbers and the punctuation of prose, but not over the delimiters of JSON or CSV.
const RTL_PHRASE = String.raw`${RTL_LETTER}(?:(?:[- \d\u200c\u200d]|[.,:;!?] )*${RTL_LETTER})*`;
const SPECIAL = new RegExp(`((?:${CONTROL.source})+|${RTL_PHRASE})`, "u");

/** Escapes control characters, and isolates right-to-left phrases so that their neighbours keep their order. */
export function UserText({ text }: { text: string }) {
  return (
    <>
      {text.split(SPECIAL).map((part, index) => {
        if (index % 2 === 0) return part;
        if (!CONTROL.test(part)) return <bdi key={index}>{part}</bdi>;
        return (
          <span key={index} className="escape">
            {escapeControls(part)}
          </span>
        );
      })}
    </>
  );
}
