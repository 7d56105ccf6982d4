import { execSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { scenario, shows, signUp, submit } from './rig.js';

const [serve, schema, load, html, insert] = JSON.parse(process.env.BLOCKS).map((block) => block.Text);

scenario('tutorial', async ({ dir, start, visit }) => {
  mkdirSync(`${dir}/bin`);
  symlinkSync(process.env.KALAM_BINARY, `${dir}/bin/kalam`);
  process.env.PATH = `${dir}/bin:${process.env.PATH}`;
  const ready = /kalam ready http=(\S+) /;
  const server = await start(serve, ready);
  const shell = (script) => execSync(script, { cwd: dir, env: { ...process.env, KALAM_URL: server.url } });
  writeFileSync(`${dir}/schema.sql`, schema);
  shell(load);
  writeFileSync(`${dir}/public/index.html`, html);

  const [ann, bob] = [await signUp(await visit(), 'ann'), await signUp(await visit(), 'bob')];
  await submit(ann, { Message: '<b>hi</b>' }, 'Post');
  await shows(bob, 'ann: <b>hi</b>');
  await server.stop();
  await start(serve, ready);
  shell(insert);
  await bob.reload();
  for (const page of [ann, bob]) await shows(page, 'news: Hello from the terminal');
});
