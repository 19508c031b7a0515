import { FormEvent, useState } from "react";
import { SearchInput } from "../../components/Form";

/** Applies on Enter. Give it the prefix as its `key`. */
export function PrefixForm({ prefix, onChange }: { prefix: string; onChange: (prefix: string) => void }) {
  const [draft, setDraft] = useState(prefix);

  function submit(event: FormEvent) {
    event.preventDefault();
    const path = draft.trim().replace(/^\/+/, "");
    onChange(path && `/${path}`);
  }

  return (
    <form className="toolbar" onSubmit={submit}>
      <SearchInput label="Path prefix, such as /billing" value={draft} onChange={setDraft} />
    </form>
  );
}
