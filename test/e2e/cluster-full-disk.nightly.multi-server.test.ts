// A cluster keeps storing and serving blobs while the disk of one server is full.

import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { makeSmallDisk, smallDisks } from '../support/disk/small-disk.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

describeWith('a cluster', 'root and unshare', smallDisks, () => {
  it('keeps serving when the disk of one server is full', async () => {
    const disk = await makeSmallDisk('64m');
    try {
      await withDirectory(async (directory) => {
        await symlink(disk.directory, join(directory, 'master-3'));
        const group = await RaftProcesses.start(directory, 3);
        const client = connect(group.urls);
        try {
          const random = seededRandom(1);
          const blobs = Array.from({ length: 40 }, () => random.bytes(2_000_000));
          const digests = [];
          for (const bytes of blobs) digests.push((await client.put(bytes)).digest);
          // The full node cannot spool a stream to compute its digest, so another node does.
          const unnamed = random.bytes(3_000_000);
          const response = await fetch(`${group.urlOf('master-3')}/blobs`, { method: 'POST', body: unnamed });
          expect([response.status, await response.text()]).toEqual([201, expect.anything()]);
          blobs.push(unnamed);
          digests.push(digestBlob(unnamed));
          for (const url of group.urls) {
            const reader = connect(url);
            for (const [at, digest] of digests.entries()) {
              const pieces: Uint8Array[] = [];
              for await (const piece of reader.get(digest)) pieces.push(piece);
              expect(Buffer.concat(pieces).equals(blobs[at]!)).toBe(true);
            }
            reader.close();
          }
        } finally {
          client.close();
          await group.stop();
        }
      });
    } finally {
      await disk.remove();
    }
  });
});
