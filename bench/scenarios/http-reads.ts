// HTTP/1.1 reads from wrk on 64 connections: small blobs, and random 64 KiB ranges of a large blob. Compares Cairn with
// a bare Node file server and, if installed, single-worker nginx. Also measures read latency during six durable
// uploads.

import { createHash } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hashHex } from '../../src/base/digest.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { makeBigBlob } from '../big-blob.js';
import { buildOutput } from '../build-outputs.js';
import type { Effort, Subject } from '../harness.js';
import { put, rangeScript, wrkSubject } from '../load.js';
import { spawnBazelRemote } from '../peers/bazel-remote.js';
import { spawnNginx } from '../peers/nginx.js';
import { closeAll, type ServerProcess, spawnBareFileServer } from '../processes.js';
import { findProgram, missingPrograms, type Program } from '../programs.js';
import { compare } from '../report.js';
import { spawnSecuredCairn, withToken } from '../secured-cairn.js';
import { openCairn } from '../servers.js';
import { readsBesideUploads } from './reads-beside-uploads.js';

const mib = 1024 * 1024;
const connections = 64;
const rangeBytes = 64 * 1024;
const theirName = 'bazel-remote, by default (zstd)';
const nginxName = 'nginx, one worker';

export interface HttpReadsSize {
  readonly mebibytes: number;
  readonly seconds: number;
}

/** Returns one report section per kind of read. */
export async function httpReads(directory: string, size: HttpReadsSize, effort: Effort): Promise<string> {
  const hasWrk = findProgram('wrk') !== undefined;
  const web = join(directory, 'web');
  await mkdir(web);
  const small = buildOutput(4096).data;
  const large = makeBigBlob(size.mebibytes);
  await writeFile(join(web, 'small'), small);
  await writeFile(join(web, 'large'), large.pieces);
  const cairn = await openCairn(join(directory, 'served'));
  const withWorkers = await spawnSecuredCairn(join(directory, 'served-by-default'));
  const bareSmall = await spawnBareFileServer(join(web, 'small'));
  const bareLarge = await spawnBareFileServer(join(web, 'large'));
  const nginx = await spawnNginx(join(directory, 'nginx'), web);
  const bazelRemote = await spawnBazelRemote(join(directory, 'bazel-remote'), { storage_mode: 'zstd' });
  const uncompressed = await spawnBazelRemote(join(directory, 'bazel-remote-uncompressed'));
  const servers = [cairn, withWorkers, bareSmall, bareLarge, nginx, bazelRemote, uncompressed];
  const headersFor = (server: ServerProcess) => (server === withWorkers ? withWorkers.headers : {});
  try {
    const smallPath = `/blobs/${hashHex(digestBlob(small).hash)}`;
    const theirPath = `/cas/${createHash('sha256').update(small).digest('hex')}`;
    for (const server of [cairn, withWorkers]) {
      await put(server.url + smallPath, small, headersFor(server));
      await put(server.url + large.path, Buffer.concat(large.pieces), headersFor(server));
    }
    for (const server of [bazelRemote, uncompressed]) if (server) await put(server.url + theirPath, small);
    const script = join(directory, 'ranges.lua');
    await writeFile(script, rangeScript(size.mebibytes * mib, rangeBytes));
    const load = (name: string, server: ServerProcess, path: string, script?: string): Subject => ({
      ...wrkSubject(name, {
        url: server.url + path,
        connections,
        seconds: size.seconds,
        script,
        headers: headersFor(server),
      }),
      server,
    });
    const section = (title: string, about: string, peers: readonly Program[], subjects: readonly Subject[]) => {
      const missing = missingPrograms(['wrk', ...peers]);
      const measured = hasWrk ? subjects : [];
      const close = async () => {};
      return compare({ title, about, unit: 'responses', baselineCount: 1, missing, subjects: measured, close }, effort);
    };
    return [
      await section(
        `Small reads over HTTP/1.1: 4 KiB each, ${connections} connections`,
        'Repeated reads of one blob, from the page cache. The client is wrk.',
        ['nginx', 'bazel-remote'],
        [
          load('bare node:http', bareSmall, '/'),
          load('GET, one thread, without accounts', cairn, smallPath),
          {
            ...load(`GET, ${withToken}`, withWorkers, smallPath),
            ...(bazelRemote && { atLeast: { [theirName]: 1.3 } }),
          },
          ...(nginx ? [load(nginxName, nginx, '/small')] : []),
          ...(bazelRemote ? [load(theirName, bazelRemote, theirPath)] : []),
          ...(uncompressed ? [load('bazel-remote, uncompressed', uncompressed, theirPath)] : []),
        ],
      ),
      await section(
        `Ranges over HTTP/1.1: 64 KiB anywhere in ${size.mebibytes} MiB, ${connections} connections`,
        'From the page cache. The client is wrk. The bare server reads and sends on different threads; single-threaded Cairn ' +
          'reads, verifies and sends on one. It verifies every 4 KiB block that a range touches.',
        ['nginx'],
        [
          load('bare node:http', bareLarge, '/', script),
          load('GET with Range, one thread, without accounts', cairn, large.path, script),
          {
            ...load(`GET with Range, ${withToken}`, withWorkers, large.path, script),
            ...(nginx && { atLeast: { [nginxName]: 0.8 } }),
          },
          ...(nginx ? [load(nginxName, nginx, '/large', script)] : []),
        ],
      ),
      await readsBesideUploads(
        { url: withWorkers.url + smallPath, headers: withWorkers.headers },
        bazelRemote && bazelRemote.url + theirPath,
        size.seconds,
        effort,
      ),
    ].join('\n');
  } finally {
    await closeAll(servers);
  }
}
