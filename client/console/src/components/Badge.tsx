import { ReactNode } from "react";

export type Tone = "neutral" | "good" | "warning" | "bad" | "accent";

export function Badge({ tone = "neutral", title, children }: { tone?: Tone; title?: string; children: ReactNode }) {
  return (
    <span className={`badge tone-${tone}`} title={title}>
      {children}
    </span>
  );
}

/** A state with a colored dot. */
export function Status({ tone, children }: { tone: Tone; children: ReactNode }) {
  return <span className={`status tone-${tone}`}>{children}</span>;
}

export function Meter({ fraction, label, tone = "accent" }: { fraction: number; label: string; tone?: Tone }) {
  const percent = Math.round(100 * Math.min(1, fraction || 0));
  return (
    <span className={`meter tone-${tone}`} role="progressbar" aria-label={label} aria-valuenow={percent}>
      <span style={{ width: `${percent}%` }} />
    </span>
  );
}
