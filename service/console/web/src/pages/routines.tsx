import { CalendarClock, SquareFunction } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { useRows } from '../api/poll';
import { duration, time } from '../text/format';
import { Code } from '../ui/code';
import { Button } from '../ui/controls';
import { Card, Header, Scroll } from '../ui/layout';
import { List } from '../ui/list';
import { confirm, execute } from '../ui/overlays';
import { Badge, Empty, Loaded } from '../ui/status';

interface Definition {
  kind: string;
  namespace: string | null;
  name: string;
  table: string | null;
  owner: string | null;
  definition: string;
}

interface Schedule {
  jobid: bigint;
  jobname: string | null;
  schedule: string;
  command: string;
  username: string;
  active: boolean;
}

interface Run {
  jobid: bigint;
  status: string;
  return_message: string | null;
  start_time: string;
  seconds: number | null;
}

function Source({ name, definition }: Definition): ReactNode {
  const [open, setOpen] = useState(false);
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{name || 'all roles'}</summary>
      {open && <Code label="the definition">{`${definition};`}</Code>}
    </details>
  );
}

function Definitions(): ReactNode {
  const objects = useRows<Definition>('SELECT * FROM system.objects ORDER BY ALL', { every: 10_000 });
  return (
    <Card title="Definitions">
      <Loaded from={objects}>
        {(rows) => (
          <List
            rows={rows}
            columns={{
              Name: (object) => <Source {...object} />,
              Kind: ({ kind, table }) => (table ? `${kind} on ${table}` : kind),
              Schema: ({ namespace }) => namespace ?? '–',
              Owner: ({ owner }) => owner ?? '–',
            }}
            empty={<Empty icon={SquareFunction} title="No functions, triggers, types or extensions" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

function toggle({ jobid, active }: Schedule): void {
  const action = active ? 'Pause' : 'Resume';
  confirm({
    title: `${action} the schedule?`,
    text: active ? 'A run in progress is canceled.' : 'The command runs again at the scheduled times.',
    action,
    run: () => execute(`SELECT cron.alter_job(${jobid}, active => ${!active})`, `${action}d`),
  });
}

function Runs({ job }: { job: bigint | undefined }): ReactNode {
  const runs = useRows<Run>(
    `SELECT *, epoch(end_time - start_time) AS seconds FROM system.schedule_runs
     WHERE jobid = ${job ?? 'jobid'} ORDER BY start_time DESC LIMIT 100`,
  );
  return (
    <Card title={job ? `Runs of job ${job}` : 'Recent runs'}>
      <Loaded from={runs}>
        {(rows) => (
          <List
            rows={rows}
            numeric={['Duration']}
            columns={{
              Job: ({ jobid }) => String(jobid),
              'Started (UTC)': ({ start_time }) => time(start_time),
              Status: ({ status }) => <Badge>{status}</Badge>,
              Result: ({ return_message }) => return_message,
              Duration: ({ seconds }) => (seconds === null ? '–' : duration(seconds)),
            }}
            empty={<Empty title="No runs" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

function Schedules({ onSelect }: { onSelect: (job: bigint) => void }): ReactNode {
  const schedules = useRows<Schedule>('SELECT * FROM system.schedules ORDER BY jobid');
  return (
    <Card title="Schedules">
      <Loaded from={schedules}>
        {(rows) => (
          <List
            rows={rows}
            columns={{
              Job: ({ jobid, jobname }) => <strong>{`${jobid} ${jobname ?? ''}`}</strong>,
              'Schedule (UTC)': ({ schedule }) => <code>{schedule}</code>,
              Command: ({ command }) => <code>{command}</code>,
              Owner: ({ username }) => username,
              State: ({ active }) => <Badge>{active ? 'active' : 'paused'}</Badge>,
            }}
            actions={(job) => (
              <>
                <Button onClick={() => onSelect(job.jobid)}>Runs</Button>
                <Button onClick={() => toggle(job)}>{job.active ? 'Pause' : 'Resume'}</Button>
              </>
            )}
            empty={<Empty icon={CalendarClock} title="No schedules" />}
          />
        )}
      </Loaded>
    </Card>
  );
}

export default function Routines(): ReactNode {
  const [job, setJob] = useState<bigint>();
  return (
    <>
      <Header title="Routines" note="Functions, triggers, types, extensions and schedules" />
      <Scroll>
        <Definitions />
        <Schedules onSelect={setJob} />
        <Runs job={job} />
      </Scroll>
    </>
  );
}
