import { ButtonHTMLAttributes, useState } from "react";
import { copyToClipboard } from "../lib/browser";
import { Icon, IconName } from "./Icon";

interface ButtonProps extends ButtonHTMLAttributes<HTMLButtonElement> {
  variant?: "default" | "primary" | "danger" | "quiet";
  icon?: IconName;
}

export function Button({ variant = "default", icon, children, ...attributes }: ButtonProps) {
  return (
    <button type="button" className={`button ${variant}`} {...attributes}>
      {icon && <Icon name={icon} />}
      {children}
    </button>
  );
}

export function IconButton({ icon, label, ...attributes }: ButtonProps & { icon: IconName; label: string }) {
  return (
    <button type="button" className="button quiet icon-only" aria-label={label} title={label} {...attributes}>
      <Icon name={icon} />
    </button>
  );
}

export function CopyButton({ text, label, icon = "copy" }: { text: string; label: string; icon?: IconName }) {
  const [copied, setCopied] = useState(false);

  async function copy() {
    await copyToClipboard(text);
    setCopied(true);
    setTimeout(() => setCopied(false), 1500);
  }

  return <IconButton icon={copied ? "check" : icon} label={copied ? "Copied" : label} onClick={() => void copy()} />;
}
