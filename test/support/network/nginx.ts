// A real nginx in front of a server, as a child process.

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from './free-ports.js';
import { reachable } from './reachable.js';

/** The program's name; undefined where it is not installed. */
export const nginxProgram: string | undefined = spawnSync('nginx', ['-v']).error === undefined ? 'nginx' : undefined;

export interface Proxy {
  readonly url: string;
  stop(): Promise<void>;
}

/** Starts nginx with its defaults and `lines` in its one `server` block. `listen` is added to the `listen` directive. */
export async function startNginx(program: string, lines: string, listen = '', upstream = ''): Promise<Proxy> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-nginx-'));
  const [port] = await freePorts(1);
  // nginx gets directories of its own for temporary files, since those of its package belong to root.
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  const configuration = `
    daemon off; master_process off; pid nginx.pid; error_log error.log;
    events {}
    http {
      access_log off; client_max_body_size 0; ${temporary.join(' ')}
      proxy_cache_path cache keys_zone=kept:1m;
      ${upstream}
      server { listen 127.0.0.1:${port} ${listen}; ${lines} }
    }`;
  await writeFile(join(directory, 'nginx.conf'), configuration);
  const args = ['-p', directory, '-c', 'nginx.conf', '-e', 'error.log'];
  const child = spawn(program, args, { stdio: 'ignore' });
  const exited = once(child, 'exit');
  await reachable(port!, child);
  return {
    url: `http://127.0.0.1:${port}`,
    async stop() {
      child.kill();
      await exited;
      await rm(directory, { recursive: true });
    },
  };
}
