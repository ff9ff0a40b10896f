// The proxies of docs/operating/proxy.md. Each gets the page's own block, with only its addresses and its certificate replaced.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readProjectFile } from '../runner/source-tree.js';
import type { CertificateFile } from './certificates.js';
import { freePorts } from './free-ports.js';
import { type Proxy as RunningProxy, startNginx } from './nginx.js';
import { reachable } from './reachable.js';

const page = () => readProjectFile('docs/operating/proxy.md');

/** The URL of one server, or those of three nodes. */
type Servers = string | readonly string[];

/** The page's first such block is for one server, and its last for three nodes. */
function block(pattern: RegExp, servers: Servers, { cert, key }: CertificateFile): string {
  const urls = [servers].flat();
  return [...page().matchAll(pattern)]
    .at(urls.length > 1 ? -1 : 0)![1]!
    .replace('server.pem', cert)
    .replace('server.key', key)
    .replace(/[\d.]+\.(\d+):9000/g, (_, number) => new URL(urls[number - 1]!).host);
}

/** The flags that the page gives a server that starts without accounts. */
export const documentedFlags = () => [.../Start the server with `(.*?)`/.exec(page())![1]!.split(' '), '--insecure'];

export const documentedProxies = {
  async nginx(servers: Servers, certificate: CertificateFile): Promise<RunningProxy> {
    const lines = block(/^server \{\n {2}listen 443 ssl http2;\n(.*?)^}/gms, servers, certificate);
    const upstream = block(/^(upstream .*?})/gms, servers, certificate);
    const { url, stop } = await startNginx('nginx', lines, 'ssl http2', upstream);
    return { url: url.replace('http://127.0.0.1', 'https://localhost'), stop };
  },

  caddy: (servers: Servers, certificate: CertificateFile) =>
    startCaddy(block(/^```caddyfile\n(?!s3\.)(.*?)^```/gms, servers, certificate)),
};

/** The page's block for S3, in front of one server. */
export function documentedS3Proxy(mainPort: number, s3Port: number, certificate: CertificateFile) {
  const site = block(/^```caddyfile\n(s3\..*?)^```/gms, [], certificate);
  return startCaddy(site.replace(/( [\d.]+:9001)+/, ` 127.0.0.1:${s3Port}`).replace(' 9000 ', ` ${mainPort} `));
}

async function startCaddy(site: string): Promise<RunningProxy> {
  const home = await mkdtemp(join(tmpdir(), 'cairn-caddy-'));
  const [port] = await freePorts(1);
  const loopbackOnly = '{\nadmin off\nauto_https off\nocsp_stapling off\ndefault_bind 127.0.0.1\n}\n';
  await writeFile(join(home, 'Caddyfile'), loopbackOnly + site.replace(/\w+\.example\.com/, `localhost:${port}`));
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
}
