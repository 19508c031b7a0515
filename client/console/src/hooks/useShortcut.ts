import { useEffect } from "react";

/** Calls `action` for a key that is pressed outside of inputs and dialogs; with `modifier`, for Ctrl or ⌘ and the key. */
export function useShortcut(key: string, action: () => void, modifier = false): void {
  useEffect(() => {
    function onKeyDown(event: KeyboardEvent) {
      if (event.key !== key || (event.ctrlKey || event.metaKey) !== modifier) return;
      const ignoredIn = modifier ? "dialog" : "dialog, input, textarea, select";
      if (event.target instanceof Element && event.target.closest(ignoredIn)) return;
      event.preventDefault();
      action();
    }
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, [key, action, modifier]);
}
