import { Clock, ListFilter, Plus, Table2, UserRound, X } from 'lucide-react';
import type { ReactNode } from 'react';
import { owner, type Relation, type TableColumn } from '../../api/catalog';
import { problemOf } from '../../api/http';
import { query, usePoll } from '../../api/poll';
import type { Cell } from '../../api/reply';
import { useRoleNames } from '../../api/roles';
import { may, useMe } from '../../api/session';
import { go, href, useRoute } from '../../route';
import {
  fullName,
  hasKey,
  identifier,
  instant,
  isTruncated,
  literal,
  previewItem,
  qualified,
  selectItem,
} from '../../text/sql';
import { Button, Input } from '../../ui/controls';
import { FormDialog, open } from '../../ui/overlays';
import { Paged } from '../../ui/paged';
import { Empty, Loaded } from '../../ui/status';
import { condition, type Filter, NewFilter, parseFilters } from './filters';
import { allowedWrites, InsertRow, RowDialog } from './row';

export interface TableProps {
  table: Relation;
  columns: TableColumn[];
}

const runAs = (user: string | undefined, sql: string): string =>
  user ? `EXECUTE AS USER ${literal(user)} (${sql})` : sql;

/** Returns the columns that a user may select, or null for all of them. */
async function readable(table: Relation, user: string | undefined, signal: AbortSignal): Promise<string[] | null> {
  try {
    await query(runAs(user, `SELECT * FROM ${qualified(table)} LIMIT 0`), signal);
    return null;
  } catch (error) {
    if (problemOf(error).code !== 'forbidden') throw error;
    const granted = await query<{ column_name: string }>(
      runAs(
        user,
        `SELECT column_name FROM information_schema.column_privileges
      WHERE table_schema = ${literal(table.schema)} AND table_name = ${literal(table.name)} AND privilege_type = 'SELECT'`,
      ),
      signal,
    );
    if (granted.length === 0) throw error;
    return granted.map((row) => row.column_name);
  }
}

/** The state of the view is kept in the address, so that it can be shared and the Back button works. */
function useView(table: Relation): [Record<string, string | undefined>, (change: Record<string, string>) => void] {
  const { params } = useRoute();
  return [params, (change) => go('tables', { ...params, name: fullName(table), ...change })];
}

function Rows({ table, columns }: TableProps): ReactNode {
  const [{ user, at, sort, descending, where }, change] = useView(table);
  const conditions = parseFilters(where)
    .map((filter) => condition(filter, columns))
    .join(' AND ');
  const source = `FROM ${qualified(table)}${at ? ` AS OF TIMESTAMP ${instant(at)}` : ''}`;
  const from = `${source}${conditions && `\nWHERE ${conditions}`}`;
  const names = columns.map(({ name }) => identifier(name));
  // Paging needs a total order.
  const key = columns
    .filter((column) => column.key)
    .sort((a, b) => a.key - b.key)
    .map(({ name }) => identifier(name));
  const isLog = table.kind === 'stream' || table.kind === 'topic';
  const unique = isLog ? ['_timestamp', '_offset', '_partition'] : key.length > 0 ? key : names;
  const sorted = columns.find(({ name }) => name === sort);
  const direction = (sorted ? descending : isLog) ? ' DESC' : '';
  const order = [...new Set([...(sorted ? [identifier(sorted.name)] : []), ...unique])]
    .map((name) => name + direction)
    .join(', ');
  const current = !user && !at && !table.kind.endsWith('view');
  const select = (list: string[], range: string): string =>
    runAs(user, `SELECT ${list.join(', ')}\n${from}\nORDER BY ${order}\n${range}`);
  const system = isLog ? ['_offset', '_timestamp', '_partition'] : current ? ['_offset', '_timestamp'] : [];
  function whole(row: Cell[], offset: number): string {
    const list = [...columns.map(selectItem), ...system];
    const identity = isLog
      ? `_partition = ${BigInt(row.at(-1) ?? -1)} AND _offset = ${BigInt(row[columns.length] ?? -1)}`
      : hasKey(columns.flatMap((column, i): [TableColumn, Cell][] => (column.key ? [[column, row[i] ?? null]] : [])));
    return identity
      ? runAs(user, `SELECT ${list.join(', ')} ${source} WHERE ${identity}`)
      : select(list, `LIMIT 1 OFFSET ${offset}`);
  }
  return (
    <Paged
      key={JSON.stringify([user, at, names])}
      noun="row"
      total={runAs(user, `SELECT count(*) ${from}`)}
      select={(range) => select([...columns.map(previewItem), ...system], range)}
      whole={(row, offset) => isTruncated(row) && whole(row, offset)}
      grid={() => ({
        columns,
        sort: sorted && { column: sorted.name, descending: Boolean(descending) },
        onSort: (column) =>
          change(
            column === sort && descending
              ? { sort: '', descending: '' }
              : { sort: column, descending: column === sort ? '1' : '' },
          ),
        onOpen: (row) =>
          open(
            <RowDialog
              table={table}
              columns={columns}
              row={row}
              version={(current && row[columns.length]) || undefined}
              written={row[columns.length + 1]}
              hasHistory={!user && !isLog && key.length > 0}
            />,
          ),
      })}
      empty={
        <Empty icon={Table2} title={conditions ? 'No row matches the filters' : 'No rows'}>
          {table.kind === 'user table' && 'Each user has separate rows in this table.'}
        </Empty>
      }
    >
      <a href={href('sql', { sql: select(names, 'LIMIT 200') })}>Open as SQL</a>
    </Paged>
  );
}

function ChooseUser({ user, onChoose }: { user?: string; onChoose: (user: string) => void }): ReactNode {
  return (
    <FormDialog title="View as a user" action="Apply" run={(form) => onChoose(form.text('user'))}>
      <Input
        label="User"
        name="user"
        defaultValue={user}
        suggestions={useRoleNames('users')}
        hint="The grants and row policies of this user apply."
        required
      />
    </FormDialog>
  );
}

function ChooseTime({ at, onChoose }: { at?: string; onChoose: (at: string) => void }): ReactNode {
  const recently = new Date(Date.now() - 60_000).toISOString().slice(0, 19);
  return (
    <FormDialog title="View as of a time" action="Apply" run={(form) => onChoose(form.text('at'))}>
      <Input
        label="Time (UTC)"
        name="at"
        type="datetime-local"
        step="any"
        defaultValue={at ?? recently}
        hint="Shows the rows as they were, including those that have since been deleted."
        required
      />
    </FormDialog>
  );
}

function Chip({ text, onRemove }: { text: string; onRemove: () => void }): ReactNode {
  return (
    <Button className="chip" aria-label={`Remove: ${text}`} onClick={onRemove}>
      <span className="clip">{text}</span>
      <X />
    </Button>
  );
}

/** Identifies the rows of a table that was created without a primary key. */
const hiddenKey: TableColumn = { name: '_key', type: 'UUID', nullable: false, key: 1, default: null, check: null };

/** Puts the owner before the columns of a user table, and before its key. */
const withOwner = (columns: TableColumn[]): TableColumn[] => [
  owner,
  ...columns.map((column) => ({ ...column, key: column.key && column.key + 1 })),
];

export function Browse({ table, columns }: TableProps): ReactNode {
  const me = useMe();
  const [{ user, at, where }, change] = useView(table);
  const filters = parseFilters(where);
  const setFilters = (next: Filter[]): void => change({ where: next.length > 0 ? JSON.stringify(next) : '' });
  const allowed = usePoll(
    JSON.stringify(['readable', table, user]),
    async (signal) => (me.superuser && !user ? null : readable(table, user, signal)),
    { every: 60_000 },
  );
  const visible = columns.filter(({ name }) => allowed.data?.includes(name) ?? true);
  if (table.kind.endsWith('table') && !columns.some((column) => column.key)) visible.push(hiddenKey);
  // A part of the key does not identify a row.
  const keyed = columns.every((column) => !column.key || visible.includes(column))
    ? visible
    : visible.map((column) => ({ ...column, key: 0 }));
  const hasOwner = table.kind === 'user table' && !allowed.data;
  const shown = hasOwner ? withOwner(keyed) : keyed;
  const inserted = hasOwner ? [{ ...owner, default: me.user }, ...columns] : columns;
  return (
    <>
      <div className="toolbar">
        <Button
          icon={ListFilter}
          onClick={() =>
            open(
              <NewFilter
                columns={shown}
                onAdd={(filter) => setFilters([...filters.filter((other) => `${other}` !== `${filter}`), filter])}
              />,
            )
          }
        >
          Filter
        </Button>
        {may(me, 'IMPERSONATE') && (
          <Button
            icon={UserRound}
            onClick={() => open(<ChooseUser user={user} onChoose={(user) => change({ user })} />)}
          >
            As user
          </Button>
        )}
        <Button icon={Clock} onClick={() => open(<ChooseTime at={at} onChoose={(at) => change({ at })} />)}>
          As of
        </Button>
        {filters.map((filter) => (
          <Chip
            key={`${filter}`}
            text={filter.join(' ')}
            onRemove={() => setFilters(filters.filter((other) => other !== filter))}
          />
        ))}
        {user && <Chip text={`as ${user}`} onRemove={() => change({ user: '' })} />}
        {at && <Chip text={`as of ${at.replace('T', ' ')} UTC`} onRemove={() => change({ at: '' })} />}
        <span className="grow" />
        {user || at ? (
          <span className="muted">Read-only</span>
        ) : (
          allowedWrites(me, table).includes('INSERT') && (
            <Button
              icon={Plus}
              className="primary"
              onClick={() => open(<InsertRow table={table} columns={inserted} />)}
            >
              Insert row
            </Button>
          )
        )}
      </div>
      <Loaded from={allowed}>{() => <Rows table={table} columns={shown} />}</Loaded>
    </>
  );
}
