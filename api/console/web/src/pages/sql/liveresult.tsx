import { type Snapshot, stringify, type Value } from 'kalam-link';
import { type ReactNode, useEffect, useMemo, useState } from 'react';
import { client } from '../../api/http';
import { type Cell, maxRows, type Result } from '../../api/reply';
import { count, plural } from '../../text/format';
import { Badge, Failure } from '../../ui/status';
import { ResultView } from './results';

/** The number of rows that are kept of a large result. */
const lastRows = 1000;

function cellOf(value: Value | undefined, type: string): Cell {
  if (value === null || value === undefined) return null;
  return typeof value === 'string' && type !== 'JSON' ? value : stringify(value);
}

export function LiveResult({ sql, initial, paused }: { sql: string; initial: Result; paused: boolean }): ReactNode {
  const [snapshot, setSnapshot] = useState<Snapshot>();
  // Only a stream has newest rows. A large result of any other query is sorted and limited.
  const [sortedSQL, setSortedSQL] = useState<string>();
  const sorted = initial.truncated && sortedSQL === sql;
  const overflows = (snapshot?.rows.length ?? 0) > 2 * maxRows;
  const stopped = paused || overflows;
  useEffect(() => {
    if (stopped) return;
    const live = sorted
      ? client.live(`${sql.replace(/;\s*$/, '')}\nORDER BY 1`, { pageSize: lastRows })
      : client.live(sql, initial.truncated ? { lastRows } : {});
    const unsubscribe = live.subscribe(({ error }) => {
      if (error?.message.includes('last_rows')) setSortedSQL(sql);
    });
    // Sampling bounds the work of rendering, however fast the rows change.
    const timer = setInterval(() => setSnapshot(live.snapshot), 100);
    return () => {
      clearInterval(timer);
      unsubscribe();
    };
  }, [sql, initial, stopped, sorted]);

  const data = useMemo(() => {
    if (!snapshot?.columns.length) return initial;
    const columns = [...snapshot.columns];
    return {
      columns,
      rows: snapshot.rows.slice(-2 * maxRows).map((row) => columns.map(({ name, type }) => cellOf(row[name], type))),
    };
  }, [snapshot, initial]);
  return (
    <>
      {snapshot?.status === 'error' && !paused && (
        <div className="padded">
          <Failure error={snapshot.error} />
        </div>
      )}
      {initial.truncated && data !== initial && (
        <p className="banner">
          The result is large, so only {count(lastRows)} rows are shown:{' '}
          {sorted ? 'the lowest by the first column' : 'the newest'}.
        </p>
      )}
      {overflows && (
        <p className="banner">
          The result has grown beyond {count(2 * maxRows)} rows. Run the query again to continue.
        </p>
      )}
      <ResultView data={data}>
        <span role="status">
          <Badge>{stopped ? 'paused' : (snapshot?.status ?? 'loading')}</Badge>
        </span>{' '}
        {plural(data.rows.length, 'row')}
      </ResultView>
    </>
  );
}
