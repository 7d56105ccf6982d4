import { Graph, layout } from '@dagrejs/dagre';
import { Cable, UsersRound, Workflow, ZoomIn, ZoomOut } from 'lucide-react';
import { type ReactNode, useMemo, useState } from 'react';
import {
  type Connector,
  type Kind,
  type Relation,
  totalLag,
  useAttempts,
  useConnectors,
  useConsumption,
  useRelations,
  useViewStates,
} from '../api/catalog';
import { useRows } from '../api/poll';
import { useActivity } from '../api/rates';
import { href } from '../route';
import { compact, count, duration, plural, rate } from '../text/format';
import { fullName, qualified } from '../text/sql';
import { IconButton, Input } from '../ui/controls';
import { Header, hrefOf, icons, Scroll } from '../ui/layout';
import { Badge, Empty, Loaded, Loading } from '../ui/status';

interface Node {
  id: string;
  title: string;
  kind: Kind | 'consumer group' | Connector['kind'];
  link: string;
  note?: string;
  busy?: boolean;
  facts: string;
  status?: ReactNode;
}

type Edge = [source: string, target: string];
type Point = { x: number; y: number };

const size = { width: 224, height: 84 };
const margin = 28;
const maxNodes = 300;
const nodeIcons = { ...icons, 'consumer group': UsersRound, subscription: Cable, mirror: Cable, webhook: Cable };

/** Arranges connected nodes from left to right, and the others in rows below them. */
function arrange(
  ids: string[],
  edges: Edge[],
): { places: Map<string, Point>; paths: string[]; width: number; height: number } {
  const graph = new Graph().setGraph({ rankdir: 'LR', nodesep: 20, ranksep: 84 });
  for (const [source, target] of edges.toReversed())
    graph
      .setNode(source, { ...size })
      .setNode(target, { ...size })
      .setEdge(source, target, {});
  layout(graph);
  const centre = (id: string): Point => graph.node(id);
  const places = new Map(
    graph
      .nodes()
      .map((id) => [id, { x: margin + centre(id).x - size.width / 2, y: margin + centre(id).y - size.height / 2 }]),
  );
  const extent = (axis: keyof Point, length: number): number =>
    Math.max(0, ...[...places.values()].map((place) => place[axis] + length)) + margin;
  const top = extent('y', size.height + 12);
  for (const [i, id] of ids.filter((id) => !places.has(id)).entries()) {
    places.set(id, { x: margin + (i % 4) * (size.width + 84), y: top + Math.floor(i / 4) * (size.height + 20) });
  }
  const paths = edges.map(([source, target]) => {
    const bends: Point[] = graph.edge(source, target).points.slice(1, -1);
    // Every second bend lies in a column of nodes, which the edge crosses horizontally.
    const stops = [centre(source), ...bends.filter((_, i) => i % 2), centre(target)].map(({ x, y }) => ({
      x: x + margin,
      y: y + margin,
    }));
    return stops
      .slice(1)
      .map((to, i) => {
        const from = stops[i] ?? to;
        const middle = (from.x + to.x) / 2;
        return `${i ? 'L' : 'M'}${from.x + size.width / 2},${from.y} C${middle},${from.y} ${middle},${to.y} ${to.x - size.width / 2 - 7},${to.y}`;
      })
      .join('');
  });
  return { places, paths, width: extent('x', size.width), height: extent('y', size.height) };
}

/** The jobs that wait for a worker. A user who may not read the queue sees nothing. */
function Backlog({ queue }: { queue: Relation }): ReactNode {
  const attempts = useAttempts(queue).data?.[0]?.attempts;
  const jobs = useRows<{ due: bigint; parked: bigint }>(
    attempts !== undefined &&
      `SELECT count(*) FILTER (_attempts < ${attempts}) AS due, count(*) FILTER (_attempts >= ${attempts}) AS parked FROM ${qualified(queue)} WHERE _due <= now()`,
    { every: 5000 },
  ).data?.[0];
  if (!jobs) return null;
  return (
    <span className={`badge ${jobs.due || jobs.parked ? 'warn' : 'good'}`}>
      {compact(Number(jobs.due))} due{jobs.parked > 0 && `, ${compact(Number(jobs.parked))} parked`}
    </span>
  );
}

function connectorNode({
  kind,
  name,
  address,
  state,
  detail,
  error,
  hint,
  lag,
  lag_seconds,
  changes,
}: Connector): Node {
  const behind = kind === 'subscription' ? duration(lag_seconds ?? 0) : compact(Number(lag ?? 0));
  return {
    id: `.${kind}.${name}`,
    title: name,
    kind,
    link: href('sql', { sql: 'SELECT * FROM system.connectors' }),
    note: [name, address, detail, error, hint].filter(Boolean).join('\n'),
    facts: plural(Number(changes), 'change'),
    status:
      state === 'running' ? (
        <span className={`badge ${error ? 'bad' : 'good'}`}>
          {error ? 'failing' : lag === null ? state : `lag ${behind}`}
        </span>
      ) : (
        <Badge>{state}</Badge>
      ),
  };
}

function useFlow(relations: Relation[]): { nodes: Node[]; edges: Edge[]; loading: boolean } {
  const activity = useActivity();
  const states = new Map(useViewStates().data?.map((state) => [fullName(state), state]));
  const { data: offsets = [], isFetched: hasGroups } = useConsumption();
  const { data: connectors = [], isFetched: hasConnectors } = useConnectors();
  const { data: sources = [], isFetched } = useRows<{ source: string; target: string }>(
    "SELECT source_namespace || '.' || source_name AS source, namespace || '.' || name AS target FROM system.dependencies ORDER BY ALL",
  );
  const edges = sources.map(({ source, target }): Edge => [source, target]);
  const nodes = relations.map((relation): Node => {
    const id = fullName(relation);
    const [writes, view] = [activity?.get(id), states.get(id)];
    const lag = (
      <span className={`badge ${view?.state === 'current' ? 'good' : 'warn'}`}>
        lag {duration(view?.lag_seconds ?? 0)}
      </span>
    );
    const showsBacklog = relation.kind === 'queue' && (!view || view.state === 'current');
    const status = showsBacklog ? (
      <Backlog queue={relation} />
    ) : (
      view && (/^(current|behind)$/.test(view.state) ? lag : <Badge>{view.state}</Badge>)
    );
    return {
      id,
      title: id,
      kind: relation.kind,
      link: hrefOf(relation),
      busy: Boolean(writes?.rate),
      facts: writes?.rate === undefined ? '–' : rate(writes.rate),
      status: status ?? (writes && <small>{plural(writes.changes, 'change')}</small>),
    };
  });
  for (const group of new Set(offsets.map((row) => row.group))) {
    const rows = offsets.filter((row) => row.group === group);
    const [id, lag] = [`.${group}`, totalLag(rows)]; // no schema has an empty name
    nodes.push({
      id,
      title: group,
      kind: 'consumer group',
      link: href('topics', { tab: 'groups' }),
      facts: plural(rows[0]?.members ?? 0, 'member'),
      status: <span className={`badge ${lag ? 'warn' : 'good'}`}>lag {compact(lag)}</span>,
    });
    for (const source of new Set(rows.map((row) => `${row.namespace}.${row.table}`))) edges.push([source, id]);
  }
  for (const connector of connectors) {
    const node = connectorNode(connector);
    nodes.push(node);
    for (const table of connector.tables ?? [])
      edges.push(connector.kind === 'webhook' ? [table, node.id] : [node.id, table]);
  }
  return { nodes, edges, loading: !isFetched || !hasGroups || !hasConnectors };
}

function Flow({ relations, search, zoom }: { relations: Relation[]; search: string; zoom: number }): ReactNode {
  const all = useFlow(relations);
  const matches = (id: string): boolean => id.toLowerCase().includes(search.toLowerCase());
  const neighbours = new Set(all.edges.filter((edge) => edge.some(matches)).flat());
  const found = all.nodes.filter(({ id }) => matches(id) || neighbours.has(id));
  const nodes = new Map(found.slice(0, maxNodes).map((node) => [node.id, node]));
  const edges = all.edges.filter((edge) => edge.every((id) => nodes.has(id)));
  const shape = JSON.stringify([[...nodes.keys()], edges]);
  const { places, paths, width, height } = useMemo(
    () => arrange(...(JSON.parse(shape) as Parameters<typeof arrange>)),
    [shape],
  );
  if (all.loading) return <Loading />;
  if (nodes.size === 0)
    return (
      <Empty icon={Workflow} title={search ? 'No name matches' : 'Nothing to show yet'}>
        Tables and topics appear here with the views, queues and consumer groups that read them.
      </Empty>
    );
  return (
    <>
      {found.length > maxNodes && (
        <p className="banner">
          Showing {maxNodes} of {count(found.length)} objects. Search to find the others.
        </p>
      )}
      <Scroll className="canvas">
        <div className="flow" style={{ zoom }}>
          <svg width={width} height={height} aria-hidden="true">
            <marker id="arrow" markerUnits="userSpaceOnUse" markerWidth="7" markerHeight="8" refY="4">
              <path d="M0 0 7 4 0 8z" />
            </marker>
            {edges.map((edge, i) => (
              <path
                key={JSON.stringify(edge)}
                d={paths[i]}
                className={nodes.get(edge[0])?.busy ? 'busy' : undefined}
                markerEnd="url(#arrow)"
              />
            ))}
          </svg>
          {[...nodes.values()].map(({ id, title, kind, link, note, facts, status }) => {
            const Icon = nodeIcons[kind];
            const sources = edges.flatMap(([source, target]) => (target === id ? [source] : []));
            return (
              <a
                key={id}
                className="card node"
                data-kind={kind}
                href={link}
                title={note ?? title}
                style={{ ...size, left: places.get(id)?.x, top: places.get(id)?.y }}
              >
                <span className="emblem">
                  <Icon />
                </span>
                <span>
                  <strong className="clip">{title}</strong>
                  <small>{kind}</small>
                </span>
                <span className="row">
                  {kind === 'view' ? <small>computed when read</small> : <strong>{facts}</strong>}
                  {status}
                </span>
                {sources.length > 0 && <span className="unseen">reads {sources.join(', ')}</span>}
              </a>
            );
          })}
        </div>
      </Scroll>
    </>
  );
}

export default function DataFlow(): ReactNode {
  const [search, setSearch] = useState('');
  const [zoom, setZoom] = useState(1);
  return (
    <>
      <Header title="Data flow" note="Changes per second, and the lag of each reader">
        <Input
          bare
          label="Search"
          placeholder="Search"
          type="search"
          value={search}
          onChange={(event) => setSearch(event.target.value)}
        />
        <IconButton icon={ZoomOut} label="Zoom out" onClick={() => setZoom(Math.max(0.4, zoom - 0.15))} />
        <IconButton icon={ZoomIn} label="Zoom in" onClick={() => setZoom(Math.min(1.3, zoom + 0.15))} />
      </Header>
      <Loaded from={useRelations()}>{(relations) => <Flow relations={relations} search={search} zoom={zoom} />}</Loaded>
    </>
  );
}
