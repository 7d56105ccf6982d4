// Prints the rows that the client returns as a TypeScript module.
import { inspect } from 'node:util';
import { Client } from 'kalam-link';

const client = new Client(process.argv[2]);
const types = { every: 'EveryRow', lists: 'ListsRow', computed: 'ComputedRow', odd_names: 'OddNamesRow' };
console.log(`import type * as db from './db.mjs';`);
for (const [table, type] of Object.entries(types)) {
  const { rows } = await client.query(`SELECT * FROM ${table}`);
  console.log(`export const ${table}: db.${type}[] = ${inspect(rows, { depth: null })};`);
}
