import { Client } from 'kalam-link';
import type { EventsInsert, EveryInsert, EveryRow } from './db.mjs';

// @ts-expect-error cart is required
export const incomplete: EventsInsert = { note: 'x' };
// @ts-expect-error at is NOT NULL
export const withNull: EventsInsert = { cart: 'x', at: null };

export async function insert(url: string): Promise<void> {
  const client = new Client(url);
  const { rows } = await client.query<EveryRow>('SELECT * FROM every WHERE id < 100');
  await client.table('every').insert(rows.map((row): EveryInsert => ({ ...row, id: row.id + 200n })));
  const events: EventsInsert[] = [{ cart: 'ts' }, { cart: 'ts', version: 2, at: new Date(), note: null }];
  await client.table('events').insert(events);
}
