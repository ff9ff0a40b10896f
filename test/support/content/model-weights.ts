// Files in the layout of safetensors, with the sizes of a small language model: an embedding, six layers and a pooler.

import { mib } from '../../../src/base/units.js';
import { noise } from './edits.js';

const tensorsMib = [45.5, 6.8, 6.8, 6.8, 6.8, 6.8, 6.8, 0.55];

/** The tensors of 87 MiB. In a later checkpoint, the last layer and the pooler are different. */
export function tensorsOf(checkpoint: number): Buffer[] {
  return tensorsMib.map((size, index) =>
    noise(index < 6 ? index + 1 : 100 * checkpoint + index, Math.round(size * mib)),
  );
}

/** Each shard starts at one of the indexes, and has a header of its own that shifts its tensors. */
export function shardsOf(tensors: readonly Buffer[], starts: readonly number[]): Buffer[] {
  return starts.map((start, shard) => {
    const own = tensors.slice(start, starts[shard + 1]);
    const header = Buffer.from(JSON.stringify({ shard, of: starts.length, sizes: own.map(({ length }) => length) }));
    const length = Buffer.alloc(8);
    length.writeUInt32LE(header.length);
    return Buffer.concat([length, header, ...own]);
  });
}
