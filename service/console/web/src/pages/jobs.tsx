import { ListChecks } from 'lucide-react';
import type { ReactNode } from 'react';
import { useRelations } from '../api/catalog';
import { useRows } from '../api/poll';
import { may, useMe } from '../api/session';
import { count, duration, time } from '../text/format';
import { fullName, literal, qualified, splitName } from '../text/sql';
import { Button, Select } from '../ui/controls';
import { Header, Scroll } from '../ui/layout';
import { List } from '../ui/list';
import { confirm, execute, FormDialog, open } from '../ui/overlays';
import { Badge, Empty, Loaded } from '../ui/status';
import { LockWaits } from './locks';

interface Job {
  id: string;
  kind: string;
  namespace: string;
  table: string;
  state: string;
  progress: number | null;
  rows: bigint | null;
  error: string | null;
  created: string;
  started: string | null;
  finished: string | null;
}

function cancel({ id, kind, table }: Job): void {
  confirm({
    title: 'Stop the job?',
    text: `The ${kind} of ${table} stops. No data is lost.`,
    action: 'Stop',
    run: () => execute(`KILL JOB ${literal(id)}`, 'Job stopped'),
  });
}

function Flush({ tables }: { tables: string[] }): ReactNode {
  return (
    <FormDialog
      title="Flush a table"
      action="Flush"
      run={(form) => execute(`FLUSH TABLE ${qualified(splitName(form.text('table')))}`, 'Flush started')}
    >
      <Select label="Table" name="table" options={tables} hint="Its pending changes are written to Parquet files." />
    </FormDialog>
  );
}

export default function Jobs(): ReactNode {
  const me = useMe();
  const tables =
    useRelations()
      .data?.filter((relation) => relation.kind !== 'view' && may(me, 'FLUSH', relation))
      .map(fullName) ?? [];
  const jobs = useRows<Job>('SELECT * FROM system.jobs ORDER BY finished IS NULL DESC, created DESC LIMIT 1000');
  return (
    <>
      <Header title="Jobs" note="Background work, and statements that wait for locks">
        {tables.length > 0 && <Button onClick={() => open(<Flush tables={tables} />)}>Flush a table</Button>}
      </Header>
      <Scroll>
        {me.superuser && <LockWaits />}
        <div className="card">
          <Loaded from={jobs}>
            {(rows) => (
              <List
                rows={rows}
                numeric={['Rows', 'Duration']}
                columns={{
                  Table: (job) => (
                    <strong>
                      {job.namespace}.{job.table}
                    </strong>
                  ),
                  Type: (job) => job.kind,
                  State: (job) => (
                    <>
                      <p>
                        <Badge>{job.state}</Badge>{' '}
                        {job.state === 'running' && <progress aria-label="Progress" value={job.progress ?? 0} />}
                      </p>
                      {job.error && <p>{job.error}</p>}
                    </>
                  ),
                  'Created (UTC)': (job) => time(job.created),
                  Rows: (job) => count(job.rows ?? 0),
                  Duration: ({ started, finished }) =>
                    started && finished && duration((Date.parse(finished) - Date.parse(started)) / 1000),
                }}
                actions={(job) => !job.finished && <Button onClick={() => cancel(job)}>Stop</Button>}
                empty={
                  <Empty icon={ListChecks} title="No jobs yet">
                    Kalam flushes changes to Parquet files in the background.
                  </Empty>
                }
              />
            )}
          </Loaded>
        </div>
      </Scroll>
    </>
  );
}
