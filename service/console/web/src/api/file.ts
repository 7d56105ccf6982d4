import type { Column } from 'kalam-link';
import { members, parts } from '../text/json';
import { checked, Refusal, send } from './http';

/** The table that `kalam load` would create from a file. */
export interface FileTable {
  table: string;
  format: string;
  notes: string[];
  columns: Column[];
  key: string[];
  row_count: number;
  /** JSON objects as text, so that no digit is lost. */
  rows: string[];
}

/** Has the server read a file. Options that are empty are detected. */
export async function readFile(file: File, options: Record<string, string>, signal: AbortSignal): Promise<FileTable> {
  const query = new URLSearchParams(Object.entries({ ...options, name: file.name }).filter(([, value]) => value));
  const response = await checked(await send(`/v1/files/read?${query}`, { body: file, signal }));
  const reply = members(await response.text());
  const [description, rows, error] = ['file', 'rows', 'error'].map((name) => reply.get(name));
  if (error) throw new Refusal(JSON.parse(error));
  if (!description || !rows?.startsWith('[')) throw new Error('The response is incomplete.');
  return { ...JSON.parse(description), rows: parts(rows) };
}
