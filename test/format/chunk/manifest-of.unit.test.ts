import { expect, it } from 'vitest';
import { formatHash, toDigest } from '../../../src/base/digest.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import { ManifestBuilder } from '../../../src/format/chunk/manifest-builder.js';
import { manifestOf } from '../../../src/format/chunk/manifest-of.js';
import { digestBlob, hashBytes } from '../../../src/lib/blake3/hasher.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const rows = protocolLimits.manifestRowsCountMax;

it.each([0, 1, rows, rows + 1, 2 * rows, rows * rows + 1])(
  'builds the same nodes as ManifestBuilder for %d chunks',
  async (count) => {
    const random = seededRandom(count);
    const [hash, sha256] = [hashBytes(random.bytes(8)), random.bytes(32)];
    const chunks = Array.from({ length: count }, (_, i) => ({ digest: toDigest(hash, 1 + i), sha256 }));
    const stored: string[] = [];
    const store = new MemoryStore();
    const builder = new ManifestBuilder({
      write(source, options) {
        stored.push(formatHash(options!.expect!.hash));
        return store.write(source, options);
      },
    });
    for (const chunk of chunks) await builder.add(chunk);
    const { root } = await builder.finish();
    const nodes = manifestOf(chunks, digestBlob).map(({ digest }) => formatHash(digest.hash));
    expect(nodes.at(-1)).toBe(formatHash(root));
    expect([...nodes].sort()).toEqual([...stored].sort());
  },
);
