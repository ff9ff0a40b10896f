// Starts nginx as a static file server; undefined if it is not installed. It gets one worker, to match single-threaded
// Cairn.

import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../test/support/network/free-ports.js';
import { type ServerProcess, spawnPeer } from '../processes.js';
import type { Certificate } from '../self-signed.js';

/** Serves `root`. nginx's own files go into `directory`. */
export async function spawnNginx(
  directory: string,
  root: string,
  tls?: Certificate,
  env?: Readonly<Record<string, string>>,
): Promise<ServerProcess | undefined> {
  await mkdir(directory, { recursive: true });
  // Started by root, nginx would drop the rights that it needs to read the bench's directory.
  const user = process.getuid?.() === 0 ? 'user root;' : '';
  const config = join(directory, 'nginx.conf');
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (kind) => `${kind}_temp_path ${directory}/nginx-${kind};`,
  );
  const [port] = await freePorts(1);
  const ssl = tls ? ` ssl; ssl_protocols TLSv1.3; ssl_certificate ${tls.cert}; ssl_certificate_key ${tls.key}` : '';
  await writeFile(
    config,
    `${user} daemon off; worker_processes 1; pid ${directory}/nginx.pid; error_log stderr crit;
     events { worker_connections 1024; }
     http { access_log off; sendfile on; keepalive_requests 1000000000; ${temporary.join(' ')}
       server { listen 127.0.0.1:${port}${ssl}; root ${root}; } }\n`,
  );
  const url = `${tls ? 'https' : 'http'}://127.0.0.1:${port}`;
  const master = await spawnPeer('nginx', ['-c', config, '-p', directory, '-e', 'stderr'], url, env);
  if (master === undefined) return undefined;
  // The worker process does the work, so its CPU time is the one to measure.
  return { ...master, pid: Number(await readFile(`/proc/${master.pid}/task/${master.pid}/children`, 'utf8')) };
}
