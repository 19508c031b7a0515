import { TextareaHTMLAttributes, useState } from "react";
import { CONTROL, escapeControls, unescapeControls } from "../lib/text";

interface TextAreaProps extends Omit<TextareaHTMLAttributes<HTMLTextAreaElement>, "onChange"> {
  value: string;
  onChange: (value: string) => void;
}

/** Edits any text without loss. A textarea turns CR into LF, so text with control characters is edited escaped. */
export function TextArea({ value, onChange, ...attributes }: TextAreaProps) {
  const [draft, setDraft] = useState(""); // escaped, as the user typed it
  const hasDraft = draft !== "" && unescapeControls(draft) === value;
  const escaped = hasDraft || CONTROL.test(value);

  function change(typed: string) {
    setDraft(escaped ? typed : "");
    onChange(escaped ? unescapeControls(typed) : typed);
  }

  return (
    <div className="field">
      <textarea
        spellCheck={false}
        {...attributes}
        value={hasDraft ? draft : escaped ? escapeControls(value) : value}
        onChange={({ target }) => change(target.value)}
      />
      {escaped && <small>{String.raw`Control characters are escaped, as in \r and \x00. A backslash is \\.`}</small>}
    </div>
  );
}
