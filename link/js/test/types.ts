// Compiled, never run: the types are what users write against, and what the code does.

import { Client, type Event } from '../index.js';
import { Client as Implementation } from '../client.js';

export const client: Client = new Implementation('http://127.0.0.1:2900', { token: 'secret', backoff: { first: 100, longest: 1000 } });

interface Message {
  id: bigint;
  body: string;
}

export async function follow(signal: AbortSignal): Promise<bigint> {
  let sum = 0n;
  for await (const event of client.subscribe<Message>('SELECT id, body FROM app.messages WHERE room = $1', { params: ['lobby'], signal })) {
    switch (event.type) {
      case 'row':
      case 'insert':
        sum += event.row.id;
        break;
      case 'update':
        sum += event.new.id - event.old.id;
        break;
      case 'ready':
        // @ts-expect-error: it has no row
        event.row;
    }
  }
  return sum;
}

export const rows: Promise<Message[]> = client.query<Message>('SELECT id, body FROM app.messages').then((result) => result.rows);

// @ts-expect-error: rows are objects
client.table('app.messages').insert(5);

export const reset: Event = { type: 'reset', reason: '' };

export const one: Promise<Message | undefined> = client.table('app.messages').read<Message>(1n);

const writer = client.table('app.messages').writer<Message>({ linger: 0 });
export const appended: Promise<void> = writer.append({ id: 1n, body: '' });
// @ts-expect-error: the row has no body
writer.append({ id: 1n });

client.setToken(async () => 'secret');
client.setToken(null);
