// The server, the data and the browser that the tests share.

import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { after } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { Client, type Value } from 'kalam-link';
import { chromium } from 'playwright-core';
import { password, Server } from './server';

/** How long a step may take on a busy machine, in ms. */
export const patience = Number(process.env.KALAM_PATIENCE ?? 90_000);

// The headless shell has no browser interface, which would cost CPU time for each window.
export const browser = await chromium.launch({
  executablePath: execSync('command -v chromium-headless-shell').toString().trim(),
  args: ['--disable-gpu', '--disable-quic', '--disable-lcd-text'],
});
export const server = await new Server({ KALAM_AUTH_ROOT_PASSWORD: password }).start();
after(() => Promise.all([browser.close(), server.close()]));

export const rootToken = await server.tokenOf('root');
export const root = new Client(server.url, { token: rootToken, onRetry: () => {} });

/** Runs statements as root, and returns the rows of the last one. */
export async function sql(text: string): Promise<Value[][]> {
  return (await root.exec(text)).at(-1)?.rows.map(Object.values) ?? [];
}

export async function post<T>(path: string, body: unknown): Promise<T> {
  const response = await fetch(server.url + path, {
    method: 'POST',
    headers: { authorization: `Bearer ${rootToken}` },
    body: JSON.stringify(body),
  });
  assert.ok(response.ok, await response.clone().text());
  return response.json();
}

/** Repeats an action in the background until `until` has finished. */
export async function during(action: () => Promise<unknown>, until: () => Promise<unknown>): Promise<void> {
  let done = false;
  const repeat = async (): Promise<void> => {
    while (!done) await action().then(() => setTimeout(100));
  };
  await Promise.all([
    repeat(),
    until().finally(() => {
      done = true;
    }),
  ]);
}

async function fill(): Promise<void> {
  await sql(readFileSync('test/shop.sql', 'utf8'));
  const fields = [
    { name: 'cents', type: 'long' },
    { name: 'currency', type: 'string' },
  ];
  const { id } = await post<{ id: number }>('/schema-registry/subjects/payments-value/versions', {
    schema: JSON.stringify({ type: 'record', name: 'Payment', fields }),
  });
  await sql(`INSERT INTO kafka.payments (value) VALUES (X'${id.toString(16).padStart(10, '0')}5406455552')`);
  await post('/v1/subscribe', { sql: 'SELECT * FROM shop.revenue', name: 'dashboard', poll: 0 });
}

await fill().catch((error) => server.close().then(() => Promise.reject(error)));
