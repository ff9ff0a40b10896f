// Damages stored bytes on the disk of a running server.

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { flipByte } from '../../support/disk/damage-blobs.js';
import { type Content, includes } from './contents.js';
import { mapVersions } from './state.js';
import type { World } from './world.js';

const runBytes = 24;

/** Changes one byte in each plain copy that a server has of some bytes of the content. */
export async function damage(world: World, content: Content): Promise<void> {
  const { random, operator } = world;
  const bytes = random.pick(Object.values(content.files));
  if (bytes.length < runBytes) return;
  const start = random.below(bytes.length - runBytes);
  const run = bytes.subarray(start, start + runBytes);
  const server = random.pick(world.servers);
  let count = 0;
  for (const folder of ['log', 'large', 'bucket']) {
    // The server may remove a file at any time, and has only some of these folders.
    for (const name of await readdir(join(server.data, folder), { recursive: true }).catch(() => [])) {
      const path = join(server.data, folder, name);
      const stored = await readFile(path).catch(() => Buffer.alloc(0));
      for (let at = stored.indexOf(run); at >= 0; at = stored.indexOf(run, at + 1)) {
        await flipByte(path, at + runBytes / 2).then(
          () => count++,
          () => {},
        );
      }
    }
  }
  operator.logStep(`damage ${count} copies of ${content.fingerprint} at ${start} on ${server.name}`);
  // Other replicas, or the bucket, have intact copies.
  if (count === 0 || world.servers.length > 1) return;
  world.damage.push(run);
  world.state = mapVersions(world.state, (version) =>
    includes(version.content, run) ? { ...version, mayBeDamaged: true } : version,
  );
}
