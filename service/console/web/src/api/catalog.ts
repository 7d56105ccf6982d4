import type { UseQueryResult } from '@tanstack/react-query';
import type { Column } from 'kalam-link';
import { literal, type Name, qualified } from '../text/sql';
import { query, usePoll, useRows } from './poll';

export type Kind = 'table' | 'user table' | 'stream' | 'event table' | 'topic' | 'view' | 'materialized view' | 'queue';

export interface Relation extends Name {
  kind: Kind;
}

export interface TableColumn extends Column {
  nullable: boolean;
  /** The position in the primary key from 1, or 0. */
  key: number;
  default: string | null;
  check: string | null;
}

/** The hidden column of a user table, which leads its primary key. */
export const owner: TableColumn = { name: '_user', type: 'TEXT', nullable: false, key: 1, default: null, check: null };

const kinds: Record<string, Kind> = { shared: 'table', user: 'user table', events: 'event table' };

/** The tables, views, topics and queues that the user may know. */
export function useRelations(): UseQueryResult<Relation[]> {
  return usePoll('relations', async (signal) => {
    const rows = await query<{ namespace: string; name: string; type: Kind }>('SHOW TABLES', signal);
    return rows.map(({ namespace, name, type }) => ({
      schema: namespace,
      name,
      kind: namespace === 'kafka' && type === 'stream' ? 'topic' : (kinds[type] ?? type),
    }));
  });
}

export function useSchemas(): string[] {
  const { data = [] } = useRows<{ name: string }>('SHOW SCHEMAS', { every: 10_000 });
  return data.map(({ name }) => name).filter((name) => name !== 'system');
}

type Described = Record<'column_name' | 'column_type' | 'null', string> & Record<'default' | 'check', string | null>;

export function useColumns(table: Name): UseQueryResult<TableColumn[]> {
  const sql = `DESCRIBE ${qualified(table)}`;
  const keys = `SELECT name FROM system.columns WHERE namespace = ${literal(table.schema)} AND "table" = ${literal(table.name)}
    AND key_position IS NOT NULL ORDER BY key_position`;
  async function load(signal: AbortSignal): Promise<TableColumn[]> {
    const [columns, key] = await Promise.all([query<Described>(sql, signal), query<{ name: string }>(keys, signal)]);
    return columns.map((row) => ({
      name: row.column_name,
      type: row.column_type.replace(/^JSONB/, 'JSON'), // as in results
      nullable: row.null === 'YES',
      key: key.findIndex(({ name }) => name === row.column_name) + 1,
      default: row.default,
      check: row.check,
    }));
  }
  return usePoll(sql, load, { every: 10_000 });
}

export interface ViewState extends Name {
  state: string;
  lag_seconds: number | null;
  rows: bigint | null;
  errors: bigint | null;
  message: string | null;
}

/** The state of the materialized views and queues that the user owns. */
export function useViewStates(): UseQueryResult<ViewState[]> {
  return useRows(
    'SELECT namespace AS schema, name, state, lag_seconds, rows, errors, message FROM system.materialized_views',
  );
}

export interface Consumption {
  group: string;
  members: number;
  topic: string | null;
  partition: number | null;
  offset: bigint | null;
  log_end: bigint | null;
  lag: bigint | null;
  updated: string | null;
  namespace: string | null;
  table: string | null;
}

/** The committed offsets of the consumer groups that the user may see. */
export const useConsumption = (): UseQueryResult<Consumption[]> => useRows('SHOW CONSUMER GROUPS');

export const totalLag = (rows: Consumption[]): number => rows.reduce((sum, { lag }) => sum + Number(lag), 0);

/** The number of attempts after which a queue parks a job. */
export function useAttempts(queue: Name): UseQueryResult<{ attempts: number }[]> {
  return useRows(
    `SELECT (definition->>'$.derived.queue.attempts')::INT AS attempts FROM system.tables WHERE namespace = ${literal(queue.schema)} AND name = ${literal(queue.name)}`,
    { every: 60_000 },
  );
}

/** A row of system.connectors, with the full names of its tables. */
export interface Connector {
  kind: 'subscription' | 'mirror' | 'webhook';
  name: string;
  address: string;
  state: string;
  detail: string | null;
  error: string | null;
  hint: string | null;
  lag: bigint | null;
  lag_seconds: number | null;
  changes: bigint;
  tables: string[] | null;
}

export function useConnectors(): UseQueryResult<Connector[]> {
  return useRows<Connector>(
    `SELECT c.*, (SELECT list(t.namespace || '.' || t.name ORDER BY t.namespace, t.name) FROM system.connector_tables t
      WHERE t.kind = c.kind AND t.connector = c.name) AS tables FROM system.connectors c ORDER BY c.kind, c.name`,
  );
}
