import type { LucideIcon } from 'lucide-react';
import { type ComponentProps, type ReactNode, useId } from 'react';

type ButtonProps = ComponentProps<'button'> & { icon?: LucideIcon };

export function Button({ icon: Icon, className = '', children, ...rest }: ButtonProps): ReactNode {
  return (
    <button type="button" className={`button ${className}`} {...rest}>
      {Icon && <Icon />}
      {children}
    </button>
  );
}

export function IconButton({ label, ...rest }: ButtonProps & { label: string }): ReactNode {
  return <Button className="icon" aria-label={label} title={label} {...rest} />;
}

interface Labelled {
  label: string;
  hint?: string;
  /** Show the label only to screen readers. */
  bare?: boolean;
}

function Field({ id, label, hint, bare, children }: Labelled & { id: string; children: ReactNode }): ReactNode {
  return (
    <div className="field">
      <label htmlFor={id} className={bare ? 'unseen' : undefined}>
        {label}
      </label>
      {children}
      {hint && <small id={`${id}hint`}>{hint}</small>}
    </div>
  );
}

export function Input({
  label,
  hint,
  bare,
  suggestions,
  ...rest
}: Labelled & ComponentProps<'input'> & { suggestions?: string[] }): ReactNode {
  const id = useId();
  return (
    <Field {...{ id, label, hint, bare }}>
      <input
        id={id}
        list={suggestions && `${id}list`}
        aria-describedby={hint && `${id}hint`}
        autoComplete="off"
        autoCapitalize="none"
        spellCheck={false}
        {...rest}
      />
      {suggestions && (
        <datalist id={`${id}list`}>
          {suggestions.map((value) => (
            <option key={value} value={value} />
          ))}
        </datalist>
      )}
    </Field>
  );
}

/** A value, or a value and its label. */
export type Option = string | [string, string];

export function Select({
  label,
  hint,
  bare,
  options,
  ...rest
}: Labelled & ComponentProps<'select'> & { options: readonly Option[] }): ReactNode {
  const id = useId();
  const pairs = options.map((option) => (typeof option === 'string' ? [option, option] : option));
  return (
    <Field {...{ id, label, hint, bare }}>
      <select id={id} aria-describedby={hint && `${id}hint`} {...rest}>
        {pairs.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </Field>
  );
}

export function Check({ label, ...rest }: ComponentProps<'input'> & { label: string }): ReactNode {
  return (
    <label className="check">
      <input type="checkbox" {...rest} /> {label}
    </label>
  );
}

export function Checks({
  label,
  name,
  options,
  checked = [],
}: {
  label: string;
  name: string;
  options: string[];
  checked?: string[];
}): ReactNode {
  if (options.length === 0) return null;
  return (
    <fieldset className="checks">
      <legend>{label}</legend>
      {options.map((value) => (
        <Check key={value} label={value} name={name} value={value} defaultChecked={checked.includes(value)} />
      ))}
    </fieldset>
  );
}

export function Segments({
  label,
  options,
  notes,
  value,
  onChange,
}: {
  label: string;
  notes?: string[];
  options: string[];
  value: string;
  onChange: (value: string) => void;
}): ReactNode {
  return (
    <fieldset className="segments" aria-label={label}>
      {options.map((option, i) => (
        <button key={option} type="button" aria-pressed={option === value} onClick={() => onChange(option)}>
          {option} {notes && <small>{notes[i]}</small>}
        </button>
      ))}
    </fieldset>
  );
}
