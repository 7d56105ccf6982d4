import { Table2 } from 'lucide-react';
import { type ReactNode, useMemo } from 'react';
import { type Relation, totalLag, useConsumption, useRelations } from '../api/catalog';
import { request, token } from '../api/http';
import { useMetrics } from '../api/metrics';
import { usePoll, useRows } from '../api/poll';
import { type Activity, useActivity } from '../api/rates';
import { may, useMe } from '../api/session';
import { href } from '../route';
import { bytes, compact, count, duration, rate } from '../text/format';
import { fullName } from '../text/sql';
import { Chart } from '../ui/chart';
import { Card, Header, hrefOf, Scroll } from '../ui/layout';
import { List } from '../ui/list';
import { Badge, Empty, Loaded } from '../ui/status';
import { Slowdowns } from './slowdowns';

const windowSeconds = 300;

/** The points of each chart. They outlast a visit to another page. */
const histories = new Map<string, Map<number, number | null>>();

function record(title: string, at: number, value: number | null): [number[], (number | null)[]] {
  const points = histories.get(title) ?? new Map<number, number | null>();
  histories.set(title, points);
  const last = Math.max(...points.keys());
  if (points.size > 0 && at - last > 15) points.set(last + 1, null); // a gap in the line
  points.set(at, value);
  for (const time of points.keys()) if (time < at - windowSeconds) points.delete(time);
  return [[...points.keys()], [...points.values()]];
}

function Metric({
  title,
  note,
  at,
  value = null,
  format,
}: {
  title: string;
  note: string;
  at: number;
  value?: number | null;
  format: (value: number) => string;
}): ReactNode {
  const data = useMemo(() => record(title, at, value), [title, at, value]);
  return (
    <section className="card metric" aria-label={title}>
      <h2>{title}</h2>
      <p>
        <strong>{value === null ? '–' : format(value)}</strong> <small>{note}</small>
      </p>
      <Chart label={`${title} during the last minutes`} x="time" series={[title]} data={data} format={format} />
    </section>
  );
}

type Tables = Map<string, Activity> | undefined;

function Metrics({ activity }: { activity: Tables }): ReactNode {
  // The metric omits the records of topics, but only administrators see the activity of every table.
  const seesAll = useMe().superuser;
  const total = [...(activity?.values() ?? [])].reduce((sum, { rate = NaN }) => sum + rate, activity ? 0 : NaN);
  const groups = useConsumption().data;
  const storage = useRows<{ used: number; free: number }>(
    `SELECT sum(bytes)::DOUBLE AS used, min(free_bytes)::DOUBLE AS free
     FROM system.storages WHERE kind <> 's3'`,
    { every: 5000 },
  ).data?.[0];
  return (
    <Loaded from={useMetrics()}>
      {({ sample: { at, viewLag, subscriptions }, rates }) => (
        <div className="metrics">
          <Metric
            at={at}
            title="Writes"
            note={seesAll ? 'rows and records' : 'rows, without topics'}
            value={seesAll ? (Number.isNaN(total) ? null : total) : rates.writes}
            format={rate}
          />
          <Metric
            at={at}
            title="Live events"
            note={`to ${count(subscriptions)} live ${subscriptions === 1 ? 'query' : 'queries'}`}
            value={rates.events}
            format={rate}
          />
          <Metric
            at={at}
            title="Commit latency"
            note={rates.latency === null ? 'no commits just now' : 'on average'}
            value={rates.latency}
            format={duration}
          />
          <Metric at={at} title="View lag" note="of the slowest view" value={viewLag} format={duration} />
          <Metric
            at={at}
            title="Consumer lag"
            note="records in all groups"
            value={groups && totalLag(groups)}
            format={compact}
          />
          <Metric
            at={at}
            title="Storage"
            note={storage ? `${bytes(storage.free)} free` : ''}
            value={storage?.used}
            format={bytes}
          />
        </div>
      )}
    </Loaded>
  );
}

interface Node {
  node: number;
  role: string;
  up: boolean;
  position?: string;
  http?: string;
  version?: string;
  disk_full?: boolean;
  drained?: boolean;
  problem?: string;
}

interface Replica {
  node: number;
  state: string;
  serves: boolean;
  read_replica?: boolean;
  replaces?: number;
  progress?: string;
}

interface RaftGroup {
  group: number;
  leader: number;
  replicas?: Replica[];
}

function describeMove({ node, state, replaces, progress }: Replica): string {
  return `Node ${node}: ${state}${replaces ? `, replaces node ${replaces}` : ''}${progress ? ` (${progress})` : ''}`;
}

function describeReplica({ node, serves, read_replica }: Replica): string {
  return `${node}${read_replica ? ' (read replica)' : ''}${serves ? '' : ' (not serving)'}`;
}

function RaftGroups({ groups }: { groups: RaftGroup[] }): ReactNode {
  return (
    <List
      rows={groups}
      columns={{
        'Raft group': (g) => <strong>Group {g.group}</strong>,
        Leader: (g) => (g.leader ? `Node ${g.leader}` : 'none'),
        Nodes: (g) =>
          g.replicas
            ?.filter((r) => r.state === 'active')
            .map(describeReplica)
            .join(', ') ?? 'all',
        Moves: (g) => g.replicas?.map((r) => r.state !== 'active' && <p key={r.node}>{describeMove(r)}</p>),
      }}
    />
  );
}

interface Cluster {
  nodes: Node[];
  groups: RaftGroup[] | null;
  expiry_pause?: { until?: number };
}

function Nodes(): ReactNode {
  const cluster = usePoll('cluster', (signal) => request<Cluster>('/v1/cluster', { signal }));
  const pause = cluster.data?.expiry_pause;
  const groups = cluster.data?.groups ?? [];
  return (
    <Card title="Nodes">
      {pause && (
        <p role="status">
          Expiry is paused{pause.until ? ` until ${new Date(pause.until / 1000).toLocaleString()}` : ''}, so no data is
          deleted because of its age.
        </p>
      )}
      <Loaded from={cluster}>
        {({ nodes }) => (
          <List
            rows={nodes}
            columns={{
              Node: (n) => (
                <>
                  <strong>Node {n.node}</strong>
                  <small className="clip">{n.version}</small>
                </>
              ),
              State: (n) => (
                <p>
                  <Badge>{n.up ? 'up' : 'down'}</Badge> {n.disk_full && 'disk full'}
                </p>
              ),
              Role: (n) => `${n.role.replace('_', ' ')}${n.drained ? ', drained' : ''}`,
              Address: (n) => n.http,
              Position: (n) => n.position,
            }}
          />
        )}
      </Loaded>
      {groups.length > 1 && <RaftGroups groups={groups} />}
      {cluster.data?.nodes.map(
        ({ node, problem }) =>
          problem && (
            <p key={node} className="banner">
              Node {node}: {problem}
            </p>
          ),
      )}
    </Card>
  );
}

function Busiest({
  relations,
  activity,
  limit,
}: {
  relations: Relation[];
  activity: Tables;
  limit?: number;
}): ReactNode {
  const rows = relations.map((relation) => ({ ...relation, ...activity?.get(fullName(relation)) }));
  rows.sort((a, b) => (b.changes ?? 0) - (a.changes ?? 0));
  return (
    <Card title={limit ? 'Most changed' : 'Your data'}>
      <List
        rows={rows.slice(0, limit)}
        numeric={['Changes', 'Rate']}
        columns={{
          Name: (r) => <a href={hrefOf(r)}>{fullName(r)}</a>,
          Type: (r) => <span className="muted">{r.kind}</span>,
          Changes: (r) => (r.changes === undefined ? '–' : count(r.changes)),
          Rate: (r) => (r.rate === undefined ? '–' : rate(r.rate)),
        }}
      />
    </Card>
  );
}

export default function Overview(): ReactNode {
  const me = useMe();
  const monitor = may(me, 'MONITOR');
  const relations = useRelations().data;
  const activity = useActivity();
  return (
    <>
      <Header
        title="Overview"
        note={monitor ? 'Live measurements of this node' : 'Server metrics require the role monitor'}
      >
        {!token && (
          <a className="badge warn" href={href('access')}>
            root has no password
          </a>
        )}
      </Header>
      <Scroll>
        {relations?.length === 0 && (
          <div className="card">
            <Empty
              icon={Table2}
              title="No tables yet"
              action={
                <>
                  <a className="button primary" href={href('tables')}>
                    Go to the tables
                  </a>
                  <a className="button" href={href('sql')}>
                    Write SQL
                  </a>
                </>
              }
            >
              {me.superuser
                ? 'Create a table with a form, from a file or in SQL.'
                : 'Tables appear here when you have a privilege on them.'}
            </Empty>
          </div>
        )}
        {monitor && <Slowdowns />}
        {monitor && <Metrics activity={activity} />}
        <div className="halves">
          {relations && relations.length > 0 && (
            <Busiest activity={activity} relations={relations} limit={monitor ? 5 : undefined} />
          )}
          {monitor && <Nodes />}
        </div>
      </Scroll>
    </>
  );
}
