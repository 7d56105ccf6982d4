import { X } from 'lucide-react';
import { createContext, type ReactNode, useContext, useEffect, useId, useLayoutEffect, useRef } from 'react';
import { runScript } from '../api/data';
import { Refusal } from '../api/http';
import { refresh } from '../api/poll';
import { IconButton } from './controls';
import { Form, type FormProps } from './form';
import { store } from './store';

interface Entry {
  id: number;
  dialog: ReactNode;
  close: () => void;
}

let stack: Entry[] = [];
let lastID = 0;
const [useDialogs, setDialogs] = store(stack);
const [useToast, setToast] = store<{ text: string } | undefined>(undefined);
const CloseContext = createContext(() => {});

/** Returns the function that closes the enclosing dialog. */
export const useClose = (): (() => void) => useContext(CloseContext);

export const toast = (...lines: string[]): void => setToast({ text: lines.join('\n') });

/** Shows a dialog above those that are open. */
export function open(dialog: ReactNode): void {
  const id = ++lastID;
  const close = (): void => {
    stack = stack.filter((entry) => entry.id !== id);
    setDialogs(stack);
  };
  stack = [...stack, { id, dialog, close }];
  setDialogs(stack);
}

export function Overlays(): ReactNode {
  const dialogs = useDialogs();
  const message = useToast();
  useEffect(() => {
    const timer = message && setTimeout(() => setToast(undefined), 3000 + 60 * message.text.length);
    return () => clearTimeout(timer);
  }, [message]);
  return (
    <>
      {dialogs.map(({ id, dialog, close }) => (
        <CloseContext key={id} value={close}>
          {dialog}
        </CloseContext>
      ))}
      <div role="status">{message && <div className="toast">{message.text}</div>}</div>
    </>
  );
}

interface DialogProps {
  title: string;
  shape?: 'drawer' | 'wide';
  children?: ReactNode;
}

export function Dialog({ title, shape, children }: DialogProps): ReactNode {
  const close = useClose();
  const ref = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    dialog?.querySelector<HTMLElement>('input:read-write, textarea:read-write, select, [data-cancel]')?.focus();
    return () => dialog?.close(); // restores the focus
  }, []);
  return (
    <dialog ref={ref} className={shape} aria-labelledby={id} onClose={close}>
      <div className="heading">
        <h2 id={id} className="grow">
          {title}
        </h2>
        <IconButton icon={X} label="Close" onClick={close} />
      </div>
      {children}
    </dialog>
  );
}

/** A form in a dialog. When its action succeeds, the dialog closes and the page is refreshed. */
export function FormDialog({ title, shape, run, ...form }: DialogProps & FormProps): ReactNode {
  const close = useClose();
  return (
    <Dialog title={title} shape={shape}>
      <Form
        {...form}
        onCancel={close}
        run={async (fields) => {
          await run(fields);
          close();
          void refresh();
        }}
      />
    </Dialog>
  );
}

/** Runs statements, and reports their success and any warnings. */
export async function execute(sql: string, done: string, idempotencyKey?: string): Promise<void> {
  const { results, error } = await runScript(sql, { idempotencyKey });
  if (error) throw new Refusal(error);
  toast(done, ...results.flatMap((result) => result.warnings ?? []));
}

/** Asks before a destructive action. */
export function confirm({
  text,
  ...rest
}: {
  title: string;
  text: string;
  action: string;
  run: FormProps['run'];
}): void {
  open(
    <FormDialog danger {...rest}>
      <p>{text}</p>
    </FormDialog>,
  );
}
