// kalam-link parses the rows of a live query, which rounds and reorders the contents of JSON values.
// The console therefore hands it each row as text, under the empty name, which no column can have.

import { type Column, type Row, stringify } from 'kalam-link';
import { members } from '../text/json';
import { type Cell, cellOf } from './reply';

function wrapRows(line: string): string {
  if (!line.startsWith('data: {')) return line;
  const fields = [...members(line.slice('data: '.length))].map(
    ([name, json]) => `${JSON.stringify(name)}:${/^(row|old|new)$/.test(name) ? JSON.stringify({ '': json }) : json}`,
  );
  return `data: {${fields.join(',')}}`;
}

/** Fetches like `fetch`, and wraps the rows of an event stream. */
export const fetchExactRows: typeof fetch = async (...request) => {
  const response = await fetch(...request);
  if (!response.body || !response.headers.get('content-type')?.startsWith('text/event-stream')) return response;
  let rest = '';
  const wrap = new TransformStream<string, string>({
    transform(text, output): void {
      const lines = (rest + text).split('\n');
      rest = lines.pop() ?? '';
      output.enqueue(lines.map((line) => `${wrapRows(line)}\n`).join(''));
    },
  });
  return new Response(
    response.body.pipeThrough(new TextDecoderStream()).pipeThrough(wrap).pipeThrough(new TextEncoderStream()),
    response,
  );
};

const unwrapped = new WeakMap<Row, Cell[]>();

/** Returns the cells of a live row, wrapped or not. */
export function cellsOf(row: Row, columns: Column[]): Cell[] {
  let cells = unwrapped.get(row);
  if (!cells) {
    const values = members(String(row[''] ?? stringify(row)));
    cells = columns.map(({ name, type }) => cellOf(values.get(name) ?? 'null', type));
    unwrapped.set(row, cells);
  }
  return cells;
}
