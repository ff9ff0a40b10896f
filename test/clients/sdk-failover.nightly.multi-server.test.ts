// A large upload fails over to the other two servers when its server is killed.

import { createHash } from 'node:crypto';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { useCluster } from '../support/cluster/shared-cluster.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { programClients } from './program-clients.js';
import { installed } from './toolchains.js';

const mib = 2 ** 20;
/** The content repeats, so deduplication keeps the servers' disk usage low. */
const block = seededRandom(1).bytes(16 * mib);
/** More than a server buffers before it checkpoints an upload. */
const mebibytes = 160;

const cluster = useCluster();

/** Writes a file and returns its hash. */
async function writeImage(path: string, size: number): Promise<string> {
  const sha256 = createHash('sha256');
  const file = await open(path, 'w');
  for (let at = 0; at < size; at += block.length) {
    await file.write(block);
    sha256.update(block);
  }
  await file.close();
  return sha256.digest('hex');
}

async function ask<Data>(url: string, path: string): Promise<Data> {
  const response = await fetch(`${url}/api/v1/${path}`);
  return ((await response.json()) as { data: Data }).data;
}

for (const { language, needs, prepare } of programClients) {
  describeWith(language, needs, installed(needs), () => {
    it(`uploads ${mebibytes} MiB while its server is killed`, async () => {
      const { group, directory } = cluster();
      const size = mebibytes * mib;
      const path = join(directory, 'disk.img');
      const hash = await writeImage(path, size);
      const client = await prepare('failover');
      const [first, second] = group.names as [string, string];
      const left = group.urlOf(second)!;
      const steps = [{ do: 'uploadFile', name: language, path, as: 'file' }];
      const uploading = client([{ addresses: [group.urlOf(first)!, ...group.urls], steps }]);
      const sent = async () => {
        const { uploads } = await ask<{ uploads: { uploaded_size: number }[] }>(left, 'uploads');
        return uploads[0]?.uploaded_size ?? 0;
      };
      await expect.poll(sent, { interval: 200, timeout: 600_000 }).toBeGreaterThan(size / 5);
      await group.kill(first);
      expect(await uploading).toEqual([[null]]);

      const { files } = await ask<{ files: { file_id: string }[] }>(left, `files?prefix=${language}`);
      const { body } = await fetch(`${left}/api/v1/files/${files[0]!.file_id}`);
      const sha256 = createHash('sha256');
      for await (const piece of body!) sha256.update(piece);
      expect(sha256.digest('hex')).toBe(hash);
      await group.start(first);
    });
  });
}
