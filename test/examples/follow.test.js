import { execSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { scenario, shows } from './rig.js';

const [publish, trigger, serve, subscribe, html, update, drop] = JSON.parse(process.env.BLOCKS).map((block) => block.Text);

scenario('follow PostgreSQL', async ({ dir, start, visit }) => {
  mkdirSync(`${dir}/bin`);
  symlinkSync(process.env.KALAM_BINARY, `${dir}/bin/kalam`);
  process.env.PATH = `${dir}/bin:${process.env.PATH}`;
  const server = await start(serve, /kalam ready http=(\S+) /);
  const shell = (script) => execSync(`set -e; ${script}`, { cwd: dir, env: { ...process.env, KALAM_URL: server.url } });
  shell(publish);
  shell(trigger);
  shell(subscribe);
  writeFileSync(`${dir}/public/index.html`, html);

  const page = await visit();
  await shows(page, 'Lyon: 32.50');
  shell(update);
  await shows(page, 'Oslo: 25.00');
  shell(drop);
});
