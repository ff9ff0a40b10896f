// The proxies of docs/operating/proxy.md. Each gets the page's own block, with only its addresses and its certificate replaced.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { CertificateFile } from './certificates.js';
import { freePorts } from './free-ports.js';
import { type Proxy as RunningProxy, startNginx } from './nginx.js';
import { reachable } from './reachable.js';
import { readProjectFile } from './source-tree.js';

const fromPage = (pattern: RegExp) => pattern.exec(readProjectFile('docs/operating/proxy.md'))![1]!;

function block(pattern: RegExp, server: string, { cert, key }: CertificateFile): string {
  return fromPage(pattern)
    .replace('server.pem', cert)
    .replace('server.key', key)
    .replaceAll('127.0.0.1:9000', new URL(server).host);
}

/** The flags that the page gives the server. */
export const documentedFlags = () => fromPage(/Start the server with `(.*?)`/).split(' ');

export const documentedProxies = {
  async nginx(server: string, certificate: CertificateFile): Promise<RunningProxy> {
    const lines = block(/^server \{\n {2}listen 443 ssl http2;\n(.*?)^}/ms, server, certificate);
    const { url, stop } = await startNginx('nginx', lines, 'ssl http2');
    return { url: url.replace('http://127.0.0.1', 'https://localhost'), stop };
  },

  async caddy(server: string, certificate: CertificateFile): Promise<RunningProxy> {
    const home = await mkdtemp(join(tmpdir(), 'cairn-caddy-'));
    const [port] = await freePorts(1);
    const site = block(/^```caddyfile\n(.*?)^```/ms, server, certificate).replace(/^\S+/, `localhost:${port}`);
    const loopbackOnly = '{\nadmin off\nauto_https off\nocsp_stapling off\ndefault_bind 127.0.0.1\n}\n';
    await writeFile(join(home, 'Caddyfile'), loopbackOnly + site);
    const child = spawn('caddy', ['run'], { cwd: home, env: { PATH: process.env.PATH, HOME: home }, stdio: 'ignore' });
    const exited = once(child, 'exit');
    await reachable(port!, child);
    return {
      url: `https://localhost:${port}`,
      async stop() {
        child.kill('SIGKILL');
        await exited;
        await rm(home, { recursive: true });
      },
    };
  },
};
