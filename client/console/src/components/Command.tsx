import { CopyButton } from "./Button";

const SHOWN_CHARACTERS_MAX = 180;

/** A shell command with a copy button. */
export function Command({ text }: { text: string }) {
  return (
    <div className="command">
      <code>{text.length > SHOWN_CHARACTERS_MAX ? `${text.slice(0, SHOWN_CHARACTERS_MAX)}…` : text}</code>
      <CopyButton text={text} label="Copy command" />
    </div>
  );
}

/** A message of the nodes, which put commands between backticks. */
export function Message({ text }: { text: string }) {
  return <>{text.split("`").map((part, index) => (index % 2 === 1 ? <code key={index}>{part}</code> : part))}</>;
}
