import { ReactNode, useState } from "react";
import { Button, IconButton } from "./Button";
import { IconName } from "./Icon";

interface DialogButtonProps {
  label: string;
  icon?: IconName;
  variant?: "default" | "primary" | "quiet" | "icon";
  children: (close: () => void) => ReactNode;
}

/** A button that opens a dialog. */
export function DialogButton({ label, icon, variant, children }: DialogButtonProps) {
  const [open, setOpen] = useState(false);
  return (
    <>
      {variant === "icon" ? (
        <IconButton icon={icon ?? "edit"} label={label} onClick={() => setOpen(true)} />
      ) : (
        <Button icon={icon} variant={variant} onClick={() => setOpen(true)}>
          {label}
        </Button>
      )}
      {open && children(() => setOpen(false))}
    </>
  );
}
