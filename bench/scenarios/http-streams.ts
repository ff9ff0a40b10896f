// Downloads and uploads one large blob with curl over HTTP/1.1: Cairn, nginx and bazel-remote. The
// download baseline is a bare `node:http` server that sends a file unverified. The upload baseline is the slower of
// that server discarding the bytes and a plain synced write.

import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { type BigBlob, makeBigBlob, writeDurably } from '../big-blob.js';
import type { Scenario, Subject } from '../harness.js';
import { curl } from '../load.js';
import { bazelRemoteDurability, spawnBazelRemote } from '../peers/bazel-remote.js';
import { spawnNginx } from '../peers/nginx.js';
import { closeAll, type ServerProcess, spawnBareFileServer } from '../processes.js';
import { findProgram, missingPrograms } from '../programs.js';
import { openCairn } from '../servers.js';
import { plainWrite } from './grpc-streams.js';

export async function httpDownloads(directory: string, mebibytes: number): Promise<Scenario> {
  const title = `GET: one blob of ${mebibytes.toLocaleString('en-US')} MiB over HTTP/1.1`;
  if (findProgram('curl') === undefined) return withoutCurl(title);
  const web = join(directory, 'web');
  await mkdir(web);
  const file = join(web, 'blob');
  const blob = makeBigBlob(mebibytes);
  await writeDurably(file, blob.pieces);
  const bare = await spawnBareFileServer(file);
  const cairn = await openCairn(join(directory, 'cairn'));
  const nginx = await spawnNginx(join(directory, 'nginx'), web);
  const bazelRemote = await spawnBazelRemote(join(directory, 'bazel-remote'));
  await curl(cairn.url + blob.path, file);
  if (bazelRemote) await curl(`${bazelRemote.url}/cas/${blob.sha256}`, file);
  const get = (name: string, server: ServerProcess, path: string): Subject => ({
    name,
    server,
    async run() {
      const received = await curl(server.url + path);
      if (received !== blob.size) throw new Error(`${name}: got ${received} bytes of ${blob.size}`);
      return mebibytes;
    },
  });
  return {
    title,
    about:
      'From the page cache. The client is curl, a connection for each GET. Cairn verifies the bytes as it reads them; the others do not.',
    unit: 'MiB',
    baselineCount: 1,
    missing: missingPrograms(['nginx', 'bazel-remote']),
    subjects: [
      get('bare node:http, positioned reads of 256 KiB', bare, '/'),
      { ...get('GET', cairn, blob.path), budget: 0.7 },
      ...(nginx ? [get('nginx, one worker', nginx, '/blob')] : []),
      ...(bazelRemote ? [get('bazel-remote', bazelRemote, `/cas/${blob.sha256}`)] : []),
    ],
    close: () => closeAll([bare, cairn, nginx, bazelRemote]),
  };
}

export async function httpUploads(directory: string, mebibytes: number): Promise<Scenario> {
  const title = `PUT: one blob of ${mebibytes} MiB over HTTP/1.1, hashed and durable`;
  if (findProgram('curl') === undefined) return withoutCurl(title);
  const bare = await spawnBareFileServer(process.execPath);
  const cairn = await openCairn(join(directory, 'cairn'));
  const bazelRemote = await spawnBazelRemote(join(directory, 'bazel-remote'));
  const file = join(directory, 'blob');
  let blob: BigBlob;
  const put = (name: string, server: ServerProcess, url: () => string): Subject => ({
    name,
    server,
    async prepare() {
      blob = makeBigBlob(mebibytes);
      await writeDurably(file, blob.pieces);
    },
    async run() {
      await curl(url(), file);
      return mebibytes;
    },
  });
  return {
    title,
    about: `A new blob. The client is curl, a connection for each PUT. Cairn hashes with BLAKE3 and acknowledges once the file, directory and record are synced; ${bazelRemoteDurability}.`,
    unit: 'MiB',
    baselineCount: 2,
    missing: missingPrograms(['bazel-remote']),
    subjects: [
      put('bare node:http, bytes discarded', bare, () => bare.url),
      plainWrite(join(directory, 'plain'), mebibytes),
      put('PUT', cairn, () => cairn.url + blob.path),
      ...(bazelRemote ? [put('bazel-remote', bazelRemote, () => `${bazelRemote.url}/cas/${blob.sha256}`)] : []),
    ],
    close: () => closeAll([bare, cairn, bazelRemote]),
  };
}

function withoutCurl(title: string): Scenario {
  return { title, unit: 'MiB', baselineCount: 0, subjects: [], missing: ['curl'], close: async () => {} };
}
