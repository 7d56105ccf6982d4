import { useMutation } from '@tanstack/react-query';
import { type ReactNode, useState } from 'react';
import { problemOf } from '../api/http';
import { Button } from './controls';
import { Failure } from './status';

export class Fields extends FormData {
  /** The key is the same for every submission of a form, so that a repeated write is applied once. */
  constructor(
    form?: HTMLFormElement,
    readonly idempotencyKey?: string,
  ) {
    super(form);
  }

  text(name: string): string {
    return String(this.get(name) ?? '');
  }

  list(name: string): string[] {
    return this.getAll(name).map(String);
  }
}

export interface FormProps {
  /** The label of the submit button. */
  action: string;
  run: (form: Fields) => unknown;
  danger?: boolean;
  onCancel?: () => void;
  /** Further content of the footer. */
  extra?: ReactNode;
  children?: ReactNode;
}

/** A form that runs one action at a time, and keeps its input if the action fails. */
export function Form({ action, run, danger, onCancel, extra, children }: FormProps): ReactNode {
  const { mutate, error, isPending } = useMutation({ mutationFn: async (form: Fields) => run(form) });
  const [idempotencyKey] = useState(() => crypto.getRandomValues(new Uint32Array(4)).join('-'));
  const wasApplied = /^(idempotency_mismatch|already_applied)$/.test(problemOf(error).code ?? '');
  return (
    <form
      className="form"
      onSubmit={(event) => {
        event.preventDefault();
        if (!isPending) mutate(new Fields(event.currentTarget, idempotencyKey));
      }}
    >
      <div className="stack">{children}</div>
      <Failure
        error={
          wasApplied
            ? 'An earlier attempt has succeeded, so nothing more was written. Close this form to see its result.'
            : error
        }
      />
      <div className="footer">
        {extra && <div className="grow">{extra}</div>}
        {onCancel && (
          <Button onClick={onCancel} data-cancel>
            Cancel
          </Button>
        )}
        <Button type="submit" className={danger ? 'danger' : 'primary'} aria-disabled={isPending}>
          {action}
        </Button>
      </div>
    </form>
  );
}
