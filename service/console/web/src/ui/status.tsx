import type { UseQueryResult } from '@tanstack/react-query';
import { Lock, type LucideIcon, SearchX } from 'lucide-react';
import type { ReactNode } from 'react';
import { isTemporary, problemOf } from '../api/http';
import { Button } from './controls';

export function Loading(): ReactNode {
  return (
    <div className="empty" role="status" aria-busy="true">
      <span className="spinner" />
      <span className="unseen">Loading</span>
    </div>
  );
}

export function Empty({
  icon: Icon = SearchX,
  title,
  action,
  children,
}: {
  icon?: LucideIcon;
  title: string;
  action?: ReactNode;
  children?: ReactNode;
}): ReactNode {
  return (
    <div className="empty">
      <span className="emblem">
        <Icon />
      </span>
      <strong>{title}</strong>
      {children && <div className="muted">{children}</div>}
      {action && <div className="row">{action}</div>}
    </div>
  );
}

export function Failure({ error, children }: { error: unknown; children?: ReactNode }): ReactNode {
  if (!error) return null;
  const { message, hint } = problemOf(error);
  return (
    <div className="failure" role="alert">
      <strong>{message}</strong>
      {hint && <span>{hint}</span>}
      {children}
    </div>
  );
}

/** Shows the result of a request, or its state. During an outage, the last result stays visible. */
export function Loaded<T>({
  from,
  children,
}: {
  from: UseQueryResult<T>;
  children: (data: T) => ReactNode;
}): ReactNode {
  const { data, error, refetch } = from;
  if (error && !isTemporary(error)) {
    const { code, message, hint } = problemOf(error);
    if (code === 'forbidden')
      return (
        <Empty icon={Lock} title="No access">
          <p>{message}</p>
          <p>{hint}</p>
        </Empty>
      );
    return (
      <div className="padded">
        <Failure error={error}>
          <Button onClick={() => refetch()}>Try again</Button>
        </Failure>
      </div>
    );
  }
  if (data !== undefined) return children(data);
  return error ? <Empty title="Waiting for the server">{problemOf(error).message}</Empty> : <Loading />;
}

const tones: [string, RegExp][] = [
  ['good', /^(current|completed|succeeded|connected|live|up|ready|insert|active|stable)$/],
  ['warn', /^(behind|building|running|queued|reconnecting|update|waiting|copying|degraded|retrying)$/],
  ['bad', /^(failed|stopped|down|error|delete|parked|expired)$/],
];

/** A state, in the colour of its severity. */
export function Badge({ children }: { children: string }): ReactNode {
  return <span className={`badge ${tones.find(([, states]) => states.test(children))?.[0] ?? ''}`}>{children}</span>;
}
