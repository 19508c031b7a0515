import { InputHTMLAttributes, ReactNode, useId, useRef } from "react";
import { useShortcut } from "../hooks/useShortcut";
import { Icon } from "./Icon";

interface InputProps extends Omit<InputHTMLAttributes<HTMLInputElement>, "onChange"> {
  value: string;
  onChange: (value: string) => void;
}

interface ChoiceProps<Value extends string> {
  label: string;
  value: Value;
  options: readonly (readonly [Value, string])[];
  onChange: (value: Value) => void;
}

export function Input({ onChange, ...attributes }: InputProps) {
  return (
    <input
      autoComplete="off"
      autoCapitalize="off"
      spellCheck={false}
      {...attributes}
      onChange={(event) => onChange(event.target.value)}
    />
  );
}

export function TextField({ label, help, ...input }: InputProps & { label: ReactNode; help?: ReactNode }) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      <Input id={id} aria-describedby={help ? `${id}-help` : undefined} {...input} />
      {help && <small id={`${id}-help`}>{help}</small>}
    </div>
  );
}

export function Select<Value extends string>({
  label,
  value,
  options,
  onChange,
  id,
}: ChoiceProps<Value> & { id?: string }) {
  return (
    <span className="select">
      <select id={id} aria-label={label} value={value} onChange={(event) => onChange(event.target.value as Value)}>
        {options.map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
      <Icon name="down" />
    </span>
  );
}

export function SelectField<Value extends string>(props: ChoiceProps<Value>) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{props.label}</label>
      <Select id={id} {...props} />
    </div>
  );
}

export function Segmented<Value extends string>({ label, value, options, onChange }: ChoiceProps<Value>) {
  return (
    <div className="segmented" role="group" aria-label={label}>
      {options.map(([option, text]) => (
        <button key={option} type="button" aria-pressed={option === value} onClick={() => onChange(option)}>
          {text}
        </button>
      ))}
    </div>
  );
}

export function Checkbox({
  checked,
  onChange,
  children,
}: {
  checked: boolean;
  onChange: (checked: boolean) => void;
  children: ReactNode;
}) {
  return (
    <label className="checkbox">
      <input type="checkbox" checked={checked} onChange={(event) => onChange(event.target.checked)} />
      <span>{children}</span>
    </label>
  );
}

/** The page's search box. "/" focuses it. */
export function SearchInput({ label, ...input }: InputProps & { label: string }) {
  const box = useRef<HTMLSpanElement>(null);
  useShortcut("/", () => box.current?.querySelector("input")?.focus());
  return (
    <span className="search" ref={box}>
      <Icon name="search" />
      <Input type="search" aria-label={label} placeholder={label} {...input} />
      {!input.value && <kbd aria-hidden="true">/</kbd>}
    </span>
  );
}

export function matchesFilter(text: string, filter: string): boolean {
  return text.toLowerCase().includes(filter.trim().toLowerCase());
}

export function numberOptions(count: number, noun: string): [string, string][] {
  return Array.from({ length: count }, (_, number) => [String(number), `${noun} ${number}`]);
}
