import { Inbox, RotateCcw } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { type Relation, useAttempts, useRelations, useViewStates } from '../api/catalog';
import { useData } from '../api/poll';
import type { Cell, Rows } from '../api/reply';
import { may, useMe } from '../api/session';
import { href, useRoute } from '../route';
import { count, plural } from '../text/format';
import { fullName, isTruncated, previewItem, qualified, selectItem } from '../text/sql';
import { Button, Segments } from '../ui/controls';
import { Values } from '../ui/grid';
import { Header, Picker } from '../ui/layout';
import { confirm, Dialog, execute, open, useClose } from '../ui/overlays';
import { Paged } from '../ui/paged';
import { Badge, Empty, Loaded } from '../ui/status';

function Job({ queue, columns, row }: { queue: Relation; columns: Rows['columns']; row: Cell[] }): ReactNode {
  const me = useMe();
  const close = useClose();
  // The version makes the statement fail if a worker has taken the job in the meantime.
  const where = ['_job', '_offset']
    .map((name) => `${name} = ${BigInt(row[columns.findIndex((column) => column.name === name)] ?? -1)}`)
    .join(' AND ');
  const ask = (action: string, text: string, sql: string, done: string): void =>
    confirm({
      title: `${action} the job?`,
      text,
      action,
      run: () => execute(`${sql} WHERE ${where}`, done).then(close),
    });
  return (
    <Dialog title="Job" shape="drawer">
      <div className="pane">
        <Values columns={columns} row={row} />
      </div>
      <div className="footer">
        {may(me, 'DELETE', queue) && (
          <Button
            onClick={() =>
              ask('Delete', 'No worker will process it.', `DELETE FROM ${qualified(queue)}`, 'Job deleted')
            }
          >
            Delete
          </Button>
        )}
        {may(me, 'UPDATE', queue) && (
          <Button
            className="primary"
            onClick={() =>
              ask(
                'Retry',
                'It becomes due now, with all its attempts.',
                `UPDATE ${qualified(queue)} SET _attempts = 0, _due = now()`,
                'The job is due',
              )
            }
          >
            Retry
          </Button>
        )}
      </div>
    </Dialog>
  );
}

function QueueJobs({
  queue,
  columns,
  attempts,
}: {
  queue: Relation;
  columns: Rows['columns'];
  attempts: number;
}): ReactNode {
  const me = useMe();
  const table = qualified(queue);
  const parked = `_attempts >= ${attempts} AND _due <= now()`;
  const states = Object.entries({
    Due: `_attempts < ${attempts} AND _due <= now()`,
    'Leased or delayed': '_due > now()',
    Parked: parked,
  });
  const [selected, select] = useState(0);
  const counts = useData(
    `SELECT ${states.map(([, where]) => `count(*) FILTER (${where})`).join(', ')} FROM ${table}`,
  ).data?.rows[0]?.map(Number);
  const [state = '', where] = states[selected] ?? [];
  const retry = (): void =>
    confirm({
      title: 'Retry all parked jobs?',
      text: `Each one gets ${plural(attempts, 'new attempt')}.`,
      action: 'Retry',
      run: () => execute(`UPDATE ${table} SET _attempts = 0 WHERE ${parked}`, 'The parked jobs are due'),
    });
  const names = states.map(([name]) => name);
  return (
    <>
      <div className="toolbar">
        <Segments
          label="State"
          options={names}
          notes={counts?.map(count)}
          value={state}
          onChange={(name) => select(names.indexOf(name))}
        />
        <span className="grow" />
        {may(me, 'UPDATE', queue) && (
          <Button icon={RotateCcw} disabled={!counts?.[2]} onClick={retry}>
            Retry parked jobs
          </Button>
        )}
      </div>
      <Paged
        key={state}
        noun="job"
        select={(range) => `SELECT ${columns.map(previewItem)} FROM ${table} WHERE ${where} ORDER BY _job ${range}`}
        whole={(row) =>
          isTruncated(row) &&
          `SELECT ${columns.map(selectItem)} FROM ${table} WHERE _job = ${BigInt(row[columns.findIndex(({ name }) => name === '_job')] ?? -1)}`
        }
        total={`SELECT count(*) FROM ${table} WHERE ${where}`}
        grid={() => ({
          columns: columns.slice(0, -1),
          onOpen: (row) => open(<Job queue={queue} columns={columns} row={row} />),
        })}
        empty={<Empty icon={Inbox} title={`No ${state.toLowerCase()} jobs`} />}
      >
        A job is parked after {plural(attempts, 'attempt')}
      </Paged>
    </>
  );
}

function Queue({ queue }: { queue: Relation }): ReactNode {
  const status = useViewStates().data?.find((view) => fullName(view) === fullName(queue));
  const options = useAttempts(queue);
  const described = useData(`SELECT *, _offset FROM ${qualified(queue)} LIMIT 0`, { every: 60_000 });
  return (
    <div className="pane">
      <Header title={fullName(queue)} note={status && <Badge>{status.state}</Badge>}>
        <a className="button" href={href('tables', { name: fullName(queue), tab: 'definition' })}>
          Definition
        </a>
      </Header>
      {status?.message && <p className="banner">{status.message}</p>}
      <Loaded from={options}>
        {([row]) =>
          row && (
            <Loaded from={described}>
              {({ columns }) => <QueueJobs queue={queue} columns={columns} attempts={row.attempts} />}
            </Loaded>
          )
        }
      </Loaded>
    </div>
  );
}

export default function Queues(): ReactNode {
  const { name } = useRoute().params;
  return (
    <Loaded from={useRelations()}>
      {(relations) => {
        const queues = relations.filter(({ kind }) => kind === 'queue');
        const queue = name ? queues.find((relation) => fullName(relation) === name) : queues[0];
        if (queues.length === 0)
          return (
            <>
              <Header title="Queues" />
              <Empty icon={Inbox} title="No queues">
                A queue hands the rows of a query to workers as jobs. Create one with{' '}
                <code>CREATE QUEUE name AS SELECT …</code>
              </Empty>
            </>
          );
        return (
          <div className="split">
            <Picker page="queues" relations={queues} current={queue} />
            {queue ? <Queue key={fullName(queue)} queue={queue} /> : <Empty title={`${name} was not found`} />}
          </div>
        );
      }}
    </Loaded>
  );
}
