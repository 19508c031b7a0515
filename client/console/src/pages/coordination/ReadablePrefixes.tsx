import { Empty } from "../../components/States";
import { UserText } from "../../components/UserText";
import { useAccess } from "../../hooks/useSession";
import { withParameters } from "../../lib/route";

/** Replaces the list of all paths for a user who may read only some. */
export function ReadablePrefixes() {
  return (
    <Empty icon="search" title="Choose a prefix">
      <p>You may read only some paths.</p>
      {useAccess()
        .allowedPrefixes("READ", "PATH")
        .map((prefix) => (
          <a key={prefix} className="mono" href={withParameters({ prefix })}>
            <UserText text={prefix} />
          </a>
        ))}
    </Empty>
  );
}
