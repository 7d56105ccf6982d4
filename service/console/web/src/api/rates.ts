import { useRef } from 'react';
import { query, usePoll } from './poll';

export interface Activity {
  changes: number;
  /** Changes per second since the previous sample. */
  rate?: number;
}

const sql =
  "SELECT namespace, name, changes FROM system.table_activity WHERE changes IS NOT NULL AND namespace <> 'system'";

/** The write activity, by full name, of the tables whose rows are all visible to the user. */
export function useActivity(): Map<string, Activity> | undefined {
  const previous = useRef<{ at: number; tables: Map<string, Activity> }>(undefined);
  return usePoll(
    sql,
    async (signal) => {
      const rows = await query<{ namespace: string; name: string; changes: bigint }>(sql, signal);
      const [at, before] = [performance.now() / 1000, previous.current];
      const tables = new Map<string, Activity>();
      for (const row of rows) {
        const [name, changes] = [`${row.namespace}.${row.name}`, Number(row.changes)];
        const added = Math.max(0, changes - (before?.tables.get(name)?.changes ?? changes));
        tables.set(name, { changes, rate: before && added / (at - before.at) });
      }
      previous.current = { at, tables };
      return tables;
    },
    { every: 1000 },
  ).data;
}
