import { Fragment, type ReactNode } from 'react';
import type { TableColumn } from '../../api/catalog';
import { checked, Refusal, send } from '../../api/http';
import { usePoll } from '../../api/poll';
import type { Cell } from '../../api/reply';
import { count, plural, time } from '../../text/format';
import { members, parts, unquote } from '../../text/json';
import { hasKey, qualified, selectItem } from '../../text/sql';
import { Scroll } from '../../ui/layout';
import { Badge, Loaded } from '../../ui/status';
import type { TableProps } from './browse';

const maxChanges = 200;

/** A reply that ends before the end of the log has 4 MiB, which is more than this many characters. */
const fullReply = 1_000_000;

/** Replays a live query from the earliest change, and returns the JSON text of its last events. */
async function replay(sql: string, signal: AbortSignal): Promise<{ events: string[]; total: number }> {
  let [from, total, events] = ['earliest', 0, [] as string[]];
  for (let more = true; more; ) {
    const text = await (
      await checked(await send('/v1/subscribe', { body: JSON.stringify({ sql, from, poll: 0 }), signal }))
    ).text();
    const reply = members(text);
    const changes = parts(reply.get('events') ?? '[]').filter((json) => {
      const { event, data } = JSON.parse(json);
      if (event === 'error') throw new Refusal(data.error ?? data);
      return ['insert', 'update', 'delete'].includes(event);
    });
    total += changes.length;
    events = [...events, ...changes].slice(-maxChanges);
    from = JSON.parse(reply.get('position') ?? '""');
    more = text.length > fullReply;
  }
  return { events: events.reverse(), total };
}

function Change({ json }: { json: string }): ReactNode {
  const {
    event,
    data: { timestamp },
  } = JSON.parse(json);
  const data = members(members(json).get('data') ?? '{}');
  const before = members(data.get('old') ?? '{}');
  const changed = [...members(data.get('new') ?? data.get('row') ?? '{}')].filter(
    ([name, value]) => value !== before.get(name),
  );
  const text = (value: string): ReactNode => unquote(value) ?? <i>NULL</i>;
  return (
    <li>
      <div className="row">
        <Badge>{event}</Badge>
        <time className="grow" dateTime={timestamp} title={timestamp}>
          {time(timestamp)} UTC
        </time>
        <small>version {data.get('offset')}</small>
      </div>
      <dl>
        {changed.map(([name, value]) => {
          const old = before.get(name);
          return (
            <Fragment key={name}>
              <dt>{name}</dt>
              <dd>
                {old ? (
                  <>
                    <del className="bad">{text(old)}</del> → <ins className="good">{text(value)}</ins>
                  </>
                ) : (
                  text(value)
                )}
              </dd>
            </Fragment>
          );
        })}
      </dl>
    </li>
  );
}

export function History({ table, columns, rowKey }: TableProps & { rowKey: [TableColumn, Cell][] }): ReactNode {
  const sql = `SELECT ${columns.map(selectItem).join(', ')} FROM ${qualified(table)} WHERE ${hasKey(rowKey)}`;
  return (
    <Loaded from={usePoll(`history:${sql}`, (signal) => replay(sql, signal), { every: 10_000 })}>
      {({ events, total }) => (
        <Scroll className="stack padded">
          <p className="muted">
            {total > events.length && `The last ${count(events.length)} of `}
            {plural(total, 'change')} within the history of the table, newest first
          </p>
          <ol className="history">
            {events.map((json) => (
              <Change key={json} json={json} />
            ))}
          </ol>
        </Scroll>
      )}
    </Loaded>
  );
}
