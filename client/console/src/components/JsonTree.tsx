import { useState } from "react";
import { formatCount, plural } from "../lib/format";
import { decodeStrings, Json, JsonMember } from "../lib/json";
import { truncate } from "../lib/text";
import { Icon } from "./Icon";
import { UserText } from "./UserText";

// These bound what is laid out at once, whatever the size of the value.
const MEMBERS_PER_STEP = 100;
const UNFOLDED_LINES_MAX = 300;
const UNFOLDED_DEPTH_MAX = 3;
const TOKEN_CHARACTERS_MAX = 1000;

export function JsonTree({ json }: { json: Json }) {
  return (
    <div className="json">
      <Member member={{ value: json }} depth={0} lineBudget={UNFOLDED_LINES_MAX} last />
    </div>
  );
}

interface MemberProps {
  member: JsonMember;
  depth: number;
  lineBudget: number; // a member that needs more lines starts folded
  last: boolean;
}

function Member({ member: { name, value }, depth, lineBudget, last }: MemberProps) {
  const members = "members" in value ? value.members : [];
  const [open, setOpen] = useState(depth === 0 || (depth < UNFOLDED_DEPTH_MAX && members.length <= lineBudget));
  const [shown, setShown] = useState(MEMBERS_PER_STEP);
  const comma = last ? "" : ",";
  const label = name !== undefined && (
    <span className="json-name">
      <Token source={name} />:{" "}
    </span>
  );

  if ("text" in value) {
    return (
      <div>
        {label}
        <span className={`json-${value.kind}`}>
          <Token source={value.text} />
        </span>
        {comma}
      </div>
    );
  }

  const [opening, closing, noun] = value.kind === "object" ? ["{", "}", "field"] : ["[", "]", "item"];
  if (members.length === 0) {
    return (
      <div>
        {label}
        {opening + closing + comma}
      </div>
    );
  }

  return (
    <div>
      <button type="button" className="json-toggle" aria-expanded={open} onClick={() => setOpen(!open)}>
        <Icon name={open ? "down" : "right"} />
        {label}
        {opening}
        {!open && <span className="muted"> {plural(members.length, noun)} </span>}
        {!open && closing + comma}
      </button>
      {open && (
        <>
          <div className="json-members">
            {members.slice(0, shown).map((member, index) => (
              <Member
                key={index}
                member={member}
                depth={depth + 1}
                lineBudget={lineBudget / members.length}
                last={index === members.length - 1}
              />
            ))}
            {members.length > shown && (
              <button type="button" className="link" onClick={() => setShown(shown + MEMBERS_PER_STEP)}>
                {formatCount(members.length - shown)} more…
              </button>
            )}
          </div>
          {closing + comma}
        </>
      )}
    </div>
  );
}

function Token({ source }: { source: string }) {
  const text = decodeStrings(source);
  const excess = text.length - TOKEN_CHARACTERS_MAX;
  return (
    <>
      <UserText text={truncate(text, TOKEN_CHARACTERS_MAX)} />
      {excess > 0 && ` (${plural(excess, "more character")})`}
    </>
  );
}
