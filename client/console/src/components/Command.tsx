import { truncate } from "../lib/text";
import { CopyButton } from "./Button";
import { UserText } from "./UserText";

const SHOWN_CHARACTERS_MAX = 180;

/** A shell command with a copy button. */
export function Command({ text }: { text: string }) {
  return (
    <div className="command">
      <code>
        <UserText text={truncate(text, SHOWN_CHARACTERS_MAX)} />
      </code>
      <CopyButton text={text} label="Copy command" />
    </div>
  );
}

/** A message of the nodes, which put commands between backticks. */
export function Message({ text }: { text: string }) {
  return (
    <>
      {text.split("`").map((part, index) => {
        const Tag = index % 2 === 1 ? "code" : "span";
        return (
          <Tag key={index}>
            <UserText text={part} />
          </Tag>
        );
      })}
    </>
  );
}
