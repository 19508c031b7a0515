import { ReactNode, useLayoutEffect, useRef } from "react";
import { createPortal } from "react-dom";
import { refreshQueries } from "../hooks/useQuery";

/** Hides the page and its dialogs without unmounting them. Only a login closes it. */
export function LoginDialog({ children }: { children: ReactNode }) {
  const dialog = useRef<HTMLDialogElement>(null);

  useLayoutEffect(() => {
    const element = dialog.current;
    element?.showModal();
    return () => {
      element?.close();
      refreshQueries(); // they have failed meanwhile
    };
  }, []);

  return createPortal(
    <dialog
      ref={dialog}
      className="login-again"
      aria-label="Log in"
      onCancel={(event) => event.preventDefault()}
      onClose={() => dialog.current?.showModal()} // a second Escape cannot be prevented
    >
      {children}
    </dialog>,
    document.body,
  );
}
