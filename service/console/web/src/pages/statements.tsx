import { Timer } from 'lucide-react';
import type { ReactNode } from 'react';
import { useRows } from '../api/poll';
import { useMe } from '../api/session';
import { count, duration } from '../text/format';
import { Code } from '../ui/code';
import { Button } from '../ui/controls';
import { Card, Header, Scroll } from '../ui/layout';
import { List } from '../ui/list';
import { confirm, execute } from '../ui/overlays';
import { Empty, Loaded } from '../ui/status';

interface Running {
  id: bigint;
  user: string;
  interface: string;
  elapsed_ms: number;
  query: string;
  phase: string | null;
  rows: bigint | null;
}

interface Total {
  user: string;
  query: string;
  calls: bigint;
  total_ms: number;
  mean_ms: number;
  rows: bigint;
  rows_read: bigint | null;
  access_path: string | null;
  scan_reason: string | null;
  missing_index: string | null;
}

/** Omits the queries of this page. */
const others = "NOT starts_with(query, 'SELECT console.* FROM system.')";

/** The time of a TAKE is mostly its wait for jobs, so it ranks after the other statements. */
const slowestFirst = "query ILIKE 'take %', total_ms DESC";

const milliseconds = (n: number): string => duration(n / 1000);

function stop({ id, user }: Running): void {
  confirm({
    title: 'Stop the statement?',
    text: `The statement and its transaction fail, and ${user} receives an error.`,
    action: 'Stop',
    run: () => execute(`KILL QUERY ${id}`, 'Statement stopped'),
  });
}

function clear(): void {
  confirm({
    title: 'Clear the statistics?',
    text: 'The totals of all users on this node are discarded.',
    action: 'Clear',
    run: () => execute('CLEAR STATISTICS', 'Statistics cleared'),
  });
}

/** Shows the first lines of a statement. Its tooltip has the rest. */
function Excerpt({ query }: { query: string }): ReactNode {
  return (
    <code className="excerpt" title={query}>
      {query}
    </code>
  );
}

function RunningStatements(): ReactNode {
  const running = useRows<Running>(
    `SELECT console.* FROM system.running_statements console WHERE ${others} ORDER BY started`,
  );
  return (
    <Card title="Running">
      <Loaded from={running}>
        {(rows) => (
          <List
            rows={rows}
            numeric={['Duration']}
            columns={{
              Statement: (s) => <Excerpt query={s.query} />,
              User: (s) => s.user,
              Interface: (s) => s.interface,
              Progress: (s) => (s.rows === null ? '–' : `${s.phase}, ${count(s.rows)} rows`),
              Duration: (s) => milliseconds(s.elapsed_ms),
            }}
            actions={(s) => <Button onClick={() => stop(s)}>Stop</Button>}
            empty={<Empty title="No running statements" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Diagnosis({ query, scan_reason, missing_index }: Total): ReactNode {
  return (
    <div className="diagnosis">
      <Excerpt query={query} />
      {scan_reason && <p className="muted">Reason for the scan: {scan_reason}</p>}
      {missing_index && (
        <>
          <p className="muted">Missing index:</p>
          <Code label="the index definition">{missing_index}</Code>
        </>
      )}
    </div>
  );
}

function SlowestStatements(): ReactNode {
  const { superuser } = useMe();
  const totals = useRows<Total>(
    `SELECT console.* FROM system.statement_statistics console WHERE ${others} ORDER BY ${slowestFirst} LIMIT 200`,
  );
  return (
    <Card title="Slowest, by total time" action={superuser && <Button onClick={clear}>Clear</Button>}>
      <Loaded from={totals}>
        {(rows) => (
          <List
            rows={rows}
            numeric={['Calls', 'Total', 'Mean', 'Rows', 'Rows read']}
            columns={{
              Statement: (s) => <Diagnosis {...s} />,
              User: (s) => s.user,
              Calls: (s) => count(s.calls),
              Total: (s) => milliseconds(s.total_ms),
              Mean: (s) => milliseconds(s.mean_ms),
              Rows: (s) => count(s.rows),
              ...(superuser && {
                'Rows read': (s: Total) =>
                  s.rows_read === null || s.access_path === 'duckdb' ? '–' : count(s.rows_read),
                Path: (s: Total) => s.access_path ?? '–',
              }),
            }}
            empty={<Empty icon={Timer} title="No completed statements" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

export default function Statements(): ReactNode {
  return (
    <>
      <Header title="Statements" note="SQL statements on this node" />
      <Scroll>
        <RunningStatements />
        <SlowestStatements />
      </Scroll>
    </>
  );
}
