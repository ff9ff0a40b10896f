// A server's storage on a simulated clock, with shortcuts for the tests of this folder.

import { onTestFinished } from 'vitest';
import { sleep } from '../../src/base/clock.js';
import type { NamedBlob } from '../../src/base/store/blob-store.js';
import { emptyDisk } from '../fault/machine.js';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import {
  listClaims,
  openSavingServer,
  type SavingServerOptions,
  type SplicedBlob,
  spliced,
} from '../support/servers/saving-server.js';
import { seededRandom } from '../support/simulation/random.js';
import { TurnClock } from '../support/time/turn-clock.js';

const parts = Array.from({ length: 10 }, (_, seed) => compressibleBytes(seededRandom(seed), 40_000));

/** A blob of the chunks with these numbers. */
export const blobOfParts = (...numbers: number[]) => spliced(numbers.map((number) => parts[number]!));

export type RunningServer = Awaited<ReturnType<typeof runServer>>;

/** The server is closed when the test ends. */
export async function runServer(options: Partial<SavingServerOptions> = {}) {
  const clock = new TurnClock(20);
  const server = await openSavingServer({ disk: emptyDisk(1), random: seededRandom(1), clock, ...options });
  let closing: Promise<void> | undefined;
  const close = () => server.close().finally(() => clock.stop());
  onTestFinished(() => closing ?? close());
  const { store, local, savings, kv } = server;
  return {
    ...server,
    /** Closes the server early, also after a crash. */
    stop() {
      closing = close().catch(() => {});
      return closing;
    },
    pass: (seconds: number) => sleep(clock, 1000 * seconds),
    formOf: ({ digest }: NamedBlob) => local.encodings.findStored(digest.hash)?.encoding ?? 'plain',
    isPresent: async ({ digest }: NamedBlob) => (await store.stat([digest.hash]))[0] !== undefined,
    writers: async () => (await listClaims(kv)).map(({ writer }) => writer),
    /** Writes the blobs, and converts them to chunks. */
    async share(...blobs: SplicedBlob[]) {
      for (const { bytes, digest, lengths } of blobs) {
        await store.write(bytes);
        await savings.shareBlob(digest.hash, { lengths });
      }
    },
  };
}
