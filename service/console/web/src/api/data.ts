// Reads and writes of users' data. Values stay text in both directions, so no digit is lost.

import type { Column } from 'kalam-link';
import { isJSON } from '../text/json';
import { isNested, type Name } from '../text/sql';
import { statements } from '../text/statements';
import { type Call, checked, Refusal, request, send } from './http';
import { type Cell, type Reply, ReplyReader, type Result } from './reply';

/** Runs a script once. The reply has the results of the statements before an error. */
export async function runScript(sql: string, call?: Call): Promise<Reply> {
  const response = await send('/v1/sql', { ...call, body: JSON.stringify({ sql }) });
  if (!response.headers.get('content-type')?.includes('json')) await checked(response);
  if (!response.body) throw new Error('The response is empty.');
  // Disconnecting cancels the rest of a script, so only a single query is abandoned.
  const [first, second] = statements(sql);
  const isQuery = !second && /^(SELECT|FROM|WITH|VALUES|TABLE)$/.test(first?.words[0] ?? '');
  const stream = response.body.pipeThrough(new TextDecoderStream()).getReader();
  const reader = new ReplyReader();
  for (let part = await stream.read(); !part.done; part = await stream.read()) {
    reader.add(part.value);
    if (isQuery && reader.mayStop) await stream.cancel();
    else if (reader.truncated) await new Promise((resume) => setTimeout(resume));
  }
  return reader.end();
}

export async function select(sql: string, signal?: AbortSignal): Promise<Result> {
  const { results, error } = await runScript(sql, { signal });
  if (error || !results[0]) throw new Refusal(error ?? { message: 'The statement has no result.' });
  return results[0];
}

/** Encodes a row for `writeRows`. With a version, the write fails if the row has changed. */
export function encodeRow(values: [Column, Cell][], version?: string): string {
  const fields = values.map(([{ name, type }, cell]) => {
    const isRaw = cell !== null && isNested(type);
    if (isRaw && !isJSON(cell)) throw new Error(`The value of "${name}" is not valid JSON.`);
    if (type === 'JSON' && cell?.trim() === 'null')
      throw new Error(
        `The value of "${name}" would be stored as NULL. Select NULL, or use SQL to store the JSON value null.`,
      );
    return `${JSON.stringify(name)}:${isRaw ? cell : JSON.stringify(cell)}`;
  });
  if (version) fields.push(`"_version":${BigInt(version)}`);
  return `{${fields.join(',')}}`;
}

export const rowsPath = ({ schema, name }: Name): string =>
  `/v1/tables/${encodeURIComponent(schema)}/${encodeURIComponent(name)}/rows`;

/** Writes rows and returns the server's warnings. */
export async function writeRows(
  table: Name,
  mode: 'insert' | 'patch' | 'delete',
  rows: string[],
  call?: Call,
): Promise<string[]> {
  const reply = await request<{ warnings?: string[] }>(`${rowsPath(table)}?mode=${mode}`, {
    body: `[${rows.join(',')}]`,
    ...call,
  });
  return reply.warnings ?? [];
}
