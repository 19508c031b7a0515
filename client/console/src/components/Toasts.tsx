import { useEffect, useState } from "react";
import { Icon } from "./Icon";
import { UserText } from "./UserText";

const TOAST_EVENT = "flotilla:toast";
const SHOWN_MS = 3000;
const SHOWN_MS_PER_CHARACTER = 50;

export function showToast(message: string): void {
  dispatchEvent(new CustomEvent(TOAST_EVENT, { detail: message }));
}

/** Shows the latest message for a few seconds. */
export function Toasts() {
  const [message, setMessage] = useState("");

  useEffect(() => {
    let timer: number | undefined;
    function show(event: Event) {
      const text = (event as CustomEvent<string>).detail;
      setMessage(text);
      clearTimeout(timer);
      timer = setTimeout(() => setMessage(""), SHOWN_MS + text.length * SHOWN_MS_PER_CHARACTER);
    }
    addEventListener(TOAST_EVENT, show);
    return () => removeEventListener(TOAST_EVENT, show);
  }, []);

  return (
    <div role="status">
      {message && (
        <div className="toast">
          <Icon name="ok" />
          <span>
            <UserText text={message} />
          </span>
        </div>
      )}
    </div>
  );
}
