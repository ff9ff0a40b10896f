// A `NamedFiles` with real dependencies: metadata in an on-disk LevelDB, blobs in memory or in a given store.

import { join } from 'node:path';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import type { BlobStore } from '../../../src/base/store/blob-store.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { NamedFiles, type NamedFilesDeps } from '../../../src/names/file/named-files.js';
import { withDirectory } from '../stores/local-store.js';
import { MemoryStore } from '../stores/memory-store.js';
import { noWriteHooks } from '../stores/no-hooks.js';
import { withoutDeletions } from '../stores/without-deletions.js';

export interface ServedFiles {
  readonly files: NamedFiles;
  readonly deps: NamedFilesDeps;
  readonly store: BlobStore;
}

/** Small chunks, so that small files have many. */
export const chunking = { kind: 'fastcdc', averageBytes: 1024 } as const;

/** Runs `body` with a service. The directory of its metadata is removed afterwards. */
export function withFiles<T>(
  body: (served: ServedFiles) => Promise<T>,
  changes: Partial<NamedFilesDeps> = {},
): Promise<T> {
  return withDirectory(async (directory) => {
    const kv = await LevelKv.open({ directory: join(directory, 'meta'), nodeId: 'test' });
    const store = changes.store ?? new MemoryStore();
    const budget = new ByteBudget(64 << 20);
    const deps = {
      kv,
      retention: withoutDeletions(changes.kv ?? kv),
      ...noWriteHooks,
      clock: systemClock,
      random: systemRandom,
      chunking,
      budget,
      ...changes,
      store,
    };
    try {
      return await body({ files: new NamedFiles(deps), deps, store });
    } finally {
      await kv.close();
    }
  });
}

export async function bytesOf(pieces: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const piece of pieces) all.push(piece);
  return Buffer.concat(all);
}

export async function* streamOf(pieces: Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield* pieces;
}
