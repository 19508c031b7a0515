import { FormEvent, ReactNode, useState } from "react";
import { useAction } from "../hooks/useAction";
import { refreshQueries } from "../hooks/useQuery";
import { Button } from "./Button";
import { Command } from "./Command";
import { Dialog } from "./Dialog";
import { TextField } from "./Form";
import { ErrorNotice } from "./States";
import { showToast } from "./Toasts";

interface ActionDialogProps {
  title: string;
  submitLabel?: string; // default: the title
  command: string; // does the same in a terminal
  confirmName?: string; // for what cannot be undone: the user must type this name
  ready?: boolean;
  onSubmit: () => Promise<string>; // returns the message of success
  onClose: () => void;
  children: ReactNode;
}

/** Every change that the console makes goes through this dialog. */
export function ActionDialog(props: ActionDialogProps) {
  const { title, submitLabel = title, command, confirmName, ready = true, onSubmit, onClose, children } = props;
  const [typedName, setTypedName] = useState("");
  const { run, busy, error } = useAction();
  const enabled = ready && !busy && (confirmName === undefined || typedName.trim() === confirmName.trim());

  function submit(event: FormEvent) {
    event.preventDefault();
    if (!enabled) return;
    run(async () => {
      showToast(await onSubmit());
      onClose();
      refreshQueries();
    });
  }

  return (
    <Dialog title={title} onClose={onClose}>
      <form onSubmit={submit}>
        <div className="dialog-body">
          {children}
          {confirmName !== undefined && (
            <TextField
              name="confirm"
              label={
                <>
                  Type <code>{confirmName}</code> to confirm
                </>
              }
              value={typedName}
              onChange={setTypedName}
            />
          )}
          <Command text={command} />
        </div>
        <ErrorNotice error={error}>
          {error?.reason === "GATEWAY_UNREACHABLE" && " The change may have been made: check before you repeat it."}
        </ErrorNotice>
        <footer>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            type="submit"
            variant={confirmName === undefined ? "primary" : "danger"}
            disabled={!enabled}
            aria-busy={busy}
          >
            {submitLabel}
          </Button>
        </footer>
      </form>
    </Dialog>
  );
}
