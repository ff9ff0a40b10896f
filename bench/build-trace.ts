// A seeded trace of a team's builds. Each lookup is for the current action of one target. A few targets are very
// popular, and some lookups follow a change, which gives the target a new action and new outputs.

import { createHash } from 'node:crypto';
import { seededRandom } from '../test/support/simulation/random.js';
import { nodeExecutable } from './build-outputs.js';
import type { Sha256Digest } from './peers/remote-execution.js';

const changedFraction = 0.15;
/** The outputs that are compressed already, such as archives. The others are pieces of an executable. */
const incompressibleFraction = 0.25;
/** Sizes are log-normal. */
const [medianBytes, sizeDeviation] = [40_000, 1.6];
/** There is one target for this many bytes of the cache. Their current outputs would fill it about four times. */
const cacheBytesPerTarget = 50_000;
/** Each output has its own stamp at this interval, so that no two outputs share a chunk. */
const stampIntervalBytes = 16 * 1024;

export interface TracedOutput extends Sha256Digest {
  /** Makes the content again, so that a long trace takes little memory. */
  content(): Buffer;
}

export interface TracedAction {
  readonly digest: Sha256Digest;
  readonly outputs: readonly TracedOutput[];
}

export const aboutTrace: string =
  `The popularity of targets follows Zipf's law, and ${100 * changedFraction} % of the lookups follow a change. An action has ` +
  `one or two outputs, whose sizes are log-normal around ${medianBytes / 1000} kB. Three quarters are pieces of a real ` +
  'executable, and the others are incompressible. No two share a chunk.';

export class BuildTrace {
  readonly #random: ReturnType<typeof seededRandom>;
  readonly #executable = nodeExecutable();
  readonly #noise: Uint8Array;
  readonly #targetsCount: number;
  readonly #actions = new Map<number, TracedAction>();

  constructor(cacheBytes: number, seed = 1) {
    this.#random = seededRandom(seed);
    this.#noise = this.#random.bytes(Math.floor(cacheBytes / 64));
    this.#targetsCount = Math.ceil(cacheBytes / cacheBytesPerTarget);
  }

  /** The action of the next lookup. */
  next(): TracedAction {
    const target = Math.floor(this.#targetsCount ** this.#fraction());
    if (this.#random.chance(changedFraction) || !this.#actions.has(target)) {
      const outputs = Array.from({ length: this.#random.chance(0.3) ? 2 : 1 }, () => this.#newOutput());
      this.#actions.set(target, { digest: digestOf(this.#random.bytes(140)), outputs });
    }
    return this.#actions.get(target)!;
  }

  #newOutput(): TracedOutput {
    const normal = Math.sqrt(-2 * Math.log(this.#fraction())) * Math.cos(2 * Math.PI * this.#fraction());
    const size = Math.min(this.#noise.length, 16 + Math.round(medianBytes * Math.exp(sizeDeviation * normal)));
    const source = this.#random.chance(incompressibleFraction) ? this.#noise : this.#executable;
    const start = this.#random.below(Math.max(1, source.length - size));
    const stamp = Buffer.from(this.#random.bytes(8));
    const content = () => {
      const data = Buffer.alloc(size, source.subarray(start));
      for (let at = 0; at < size; at += stampIntervalBytes) stamp.copy(data, at);
      return data;
    };
    return { ...digestOf(content()), content };
  }

  /** Above 0, and at most 1. */
  #fraction(): number {
    return (1 + this.#random.below(2 ** 30)) / 2 ** 30;
  }
}

function digestOf(data: Uint8Array): Sha256Digest {
  return { size: data.length, sha256: createHash('sha256').update(data).digest('hex') };
}
