// The same component in each framework shows live rows, follows its parameter and ends its query.

import assert from 'node:assert/strict';
import test from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { Window } from 'happy-dom';
import { Client } from '../index.js';
import { newTable } from './suite.js';

const window = new Window();
for (const name of ['window', 'document', 'navigator', 'Node', 'Element', 'SVGElement', 'Text', 'Comment']) globalThis[name] ??= window[name];

const frameworks = {
  async react(target, client, sql, keepPreviousRows, text) {
    const { createElement, StrictMode } = await import('react');
    const { useLiveQuery } = await import('kalam-link/react');
    const List = ({ room }) => text(useLiveQuery(client, sql, { params: [room], keepPreviousRows }).rows);
    const root = (await import('react-dom/client')).createRoot(target);
    return { show: (room) => root.render(createElement(StrictMode, {}, createElement(List, { room }))), unmount: () => root.unmount() };
  },

  async vue(target, client, sql, keepPreviousRows, text) {
    const { createApp, reactive, ref } = await import('vue');
    const { useLiveQuery } = await import('kalam-link/vue');
    const room = ref('');
    const app = createApp({
      setup() {
        const { rows } = useLiveQuery(reactive({ client }).client, sql, { params: [room], keepPreviousRows });
        return () => text(rows.value);
      },
    });
    app.mount(target);
    return { show: (value) => (room.value = value), unmount: () => app.unmount() };
  },

  async svelte(target, client, sql, keepPreviousRows, text) {
    const { mount, unmount } = await import('svelte');
    const { js } = (await import('svelte/compiler')).compile(`<script>
      import { useLiveQuery } from 'kalam-link/svelte';
      import { toStore } from 'svelte/store';
      let { client, sql, text } = $props();
      let room = $state('');
      export const show = (value) => (room = value);
      const live = ${keepPreviousRows
        ? 'useLiveQuery(client, toStore(() => ({ sql, params: [room], keepPreviousRows: true })))'
        : '$derived(useLiveQuery(client, sql, { params: [room] }))'};
    </script><p>{text($live.rows)}</p>`, {});
    const code = js.code.replace(/'((?:svelte|kalam-link)\/.*?)'/g, (_, name) => `'${import.meta.resolve(name)}'`);
    const component = mount((await import(`data:text/javascript,${encodeURIComponent(code)}`)).default, { target, props: { client, sql, text } });
    return { show: component.show, unmount: () => unmount(component) };
  },
};

for (const [name, start, keep] of Object.entries(frameworks).flatMap((entry) => [[...entry, false], [...entry, true]])) {
  test(`${name}, keepPreviousRows: ${keep}`, { timeout: 120_000 }, async (t) => {
    const client = new Client(process.env.KALAM_URL);
    const table = await newTable(client, '(id INT PRIMARY KEY, room TEXT)');
    await client.exec(`INSERT INTO ${table} VALUES (1, 'a'), (2, 'b')`);
    const target = window.document.createElement('div');
    const shows = async (text) => {
      while (target.textContent !== text) await setTimeout(5, undefined, { signal: t.signal });
    };
    const rendered = [];
    const text = (rows) => {
      rendered.push(rows.map((row) => row.id).join());
      return rendered.at(-1);
    };
    const join = keep ? `JOIN ${table} b USING (id)` : '';
    const component = await start(target, client, `SELECT id FROM ${table} a ${join} WHERE a.room = $1 ORDER BY id LIMIT 9`, keep, text);
    component.show('a');
    await shows('1');
    await client.table(table).insert({ id: 0, room: 'a' });
    await shows('0,1');
    component.show('b');
    await shows('2');
    assert.equal(rendered.includes('', rendered.indexOf('1')), !keep);
    await component.unmount();
    assert.equal(client.liveSet.results.size, 0);
  });
}
