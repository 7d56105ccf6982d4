import { Client, type Snapshot } from 'kalam-link';
import { type ReactNode, useEffect, useMemo, useState } from 'react';
import { cellsOf, fetchExactRows } from '../../api/exactrows';
import { address, client, clientOptions } from '../../api/http';
import { useRows } from '../../api/poll';
import { maxRows, type Result } from '../../api/reply';
import { count, plural } from '../../text/format';
import { liveQuery, sourceOf } from '../../text/livequery';
import { literal } from '../../text/sql';
import { Badge, Failure } from '../../ui/status';
import { ResultView } from './results';

/** This client cannot use a WebSocket and occupies one of the browser's six connections, so it is only for JSON. */
const exactClient = new Client(address, { ...clientOptions, fetch: fetchExactRows });

export function LiveResult({ sql, initial, paused }: { sql: string; initial: Result; paused: boolean }): ReactNode {
  const [snapshot, setSnapshot] = useState<Snapshot>();
  const { schema, name } = sourceOf(sql);
  const source = useRows<{ kind: string }>(
    `SELECT kind FROM system.tables WHERE namespace = ${literal(schema)} AND name = ${literal(name)}`,
    { every: 60_000 },
  );
  // The server rejects lastRows for a query that joins or aggregates a stream, which then runs without it.
  const [rejected, setRejected] = useState('');
  const isStream = source.data?.[0]?.kind === 'stream' && rejected !== sql;
  const query = useMemo(() => liveQuery(sql, { isStream, isLarge: initial.truncated }), [sql, isStream, initial]);
  const hasJSON = initial.columns.some(({ type }) => type.startsWith('JSON'));
  const overflows = (snapshot?.rows.length ?? 0) > 2 * maxRows;
  const stopped = paused || overflows;
  useEffect(() => {
    if (stopped || !source.isFetched) return;
    const live = (hasJSON ? exactClient : client).live(query.sql, { lastRows: query.lastRows });
    const unsubscribe = live.subscribe(({ status }) => {
      if (status === 'error' && query.lastRows) setRejected(sql);
    });
    // Sampling bounds the work of rendering, however fast the rows change.
    const timer = setInterval(() => setSnapshot(live.snapshot), 100);
    return () => {
      clearInterval(timer);
      unsubscribe();
    };
  }, [sql, query, hasJSON, stopped, source.isFetched]);

  const data = useMemo(() => {
    if (!snapshot?.columns.length) return initial;
    const columns = [...snapshot.columns];
    return {
      columns,
      rows: snapshot.rows.slice(-2 * maxRows).map((row) => cellsOf(row, columns)),
    };
  }, [snapshot, initial]);
  return (
    <>
      {snapshot?.status === 'error' && !paused && (
        <div className="padded">
          <Failure error={snapshot.error} />
        </div>
      )}
      {query.cut && data !== initial && data.rows.length >= query.cut.rows && (
        <p className="banner">
          Showing only {plural(query.cut.rows, 'row')}: {query.cut.which}.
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
