import { ReactNode, useLayoutEffect, useRef } from "react";
import { createPortal } from "react-dom";
import { IconButton } from "./Button";
import { UserText } from "./UserText";

interface DialogProps {
  title: string;
  variant?: "form" | "drawer" | "palette";
  actions?: ReactNode;
  onClose: () => void;
  children: ReactNode;
}

/** A modal dialog. The browser traps the focus in it, closes it on Escape, and restores the focus. */
export function Dialog({ title, variant = "form", actions, onClose, children }: DialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);

  useLayoutEffect(() => {
    const element = dialog.current;
    element?.showModal();
    (element?.querySelector<HTMLElement>("input, textarea, select") ?? element)?.focus();
    return () => element?.close();
  }, []);

  return createPortal(
    <dialog
      ref={dialog}
      className={variant}
      aria-label={title}
      tabIndex={-1}
      onCancel={(event) => {
        event.stopPropagation();
        onClose();
      }}
      // A stray click on the backdrop must not discard a form.
      onMouseDown={(event) => variant !== "form" && event.target === dialog.current && onClose()}
    >
      <div className="dialog-content">
        <header>
          <h2>
            <UserText text={title} />
          </h2>
          {actions}
          <IconButton icon="close" label="Close" onClick={onClose} />
        </header>
        {children}
      </div>
    </dialog>,
    document.body,
  );
}
