import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { Client } from 'kalam-link';

export const password = 'correct hörse';

const binary = process.env.KALAM_BINARY ?? '../../../bin/kalam';

/** The real server, behind a TCP proxy that keeps its port during a restart. */
export class Server {
  url = '';

  #data = mkdtempSync(join(tmpdir(), 'kalam-console-'));
  #process?: ChildProcess;
  #port = 0;
  #proxy = createServer({ noDelay: true }, (socket) => {
    if (this.#port) pipeline(socket, connect({ port: this.#port, host: '127.0.0.1', noDelay: true }), socket, () => {});
    else socket.destroy();
  });

  constructor(readonly settings: Record<string, string> = {}) {}

  async start(): Promise<this> {
    if (!this.url) await once(this.#proxy.listen(0, '127.0.0.1'), 'listening');
    this.url = `http://127.0.0.1:${(this.#proxy.address() as AddressInfo).port}`;
    const flags = ['serve', '--data', this.#data, '--http', '127.0.0.1:0', '--kafka', '127.0.0.1:0'];
    flags.push('--postgres', '127.0.0.1:0');
    const child = spawn(binary, flags, { env: this.settings });
    this.#process = child;
    let output = '';
    this.#port = await new Promise((resolve, reject) => {
      child.on('error', reject).on('exit', () => reject(new Error(output)));
      child.stderr.on('data', (text) => {
        output += text;
        const port = /kalam ready http=\S+:(\d+)\s/.exec(output)?.[1];
        if (port) resolve(Number(port));
      });
    });
    return this;
  }

  async kill(): Promise<void> {
    this.#port = 0;
    if (this.#process?.kill('SIGKILL')) await once(this.#process, 'exit');
  }

  async close(): Promise<void> {
    await this.kill();
    this.#proxy.close();
    rmSync(this.#data, { recursive: true });
  }

  /** Returns the file that `kalam export` writes. */
  export(sql: string, name: string): Buffer {
    const file = join(this.#data, name);
    execFileSync(
      binary,
      ['export', sql, file, '--url', `http://root:${encodeURIComponent(password)}@127.0.0.1:${this.#port}`],
      { stdio: 'pipe' },
    );
    return readFileSync(file);
  }

  async tokenOf(user: string): Promise<string> {
    const client = new Client(this.url.replace('//', `//${user}:${encodeURIComponent(password)}@`), {
      onRetry: () => {},
    });
    return String((await client.query("CREATE TOKEN 'laptop'")).rows[0]?.token);
  }
}
