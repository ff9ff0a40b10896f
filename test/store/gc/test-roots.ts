// A kind of GC root for tests: each row is a list of concatenated hashes.

import { type BlobHash, hashKey, toHash } from '../../../src/base/digest.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import type { RootKind } from '../../../src/store/gc/root.js';

export const blobs = Array.from({ length: 40 }, (_, i) => hashBytes(Buffer.from(`${i}`)));

export function hashesIn(value: Uint8Array): BlobHash[] {
  return Array.from({ length: value.length / 32 }, (_, i) => toHash(value.slice(32 * i, 32 * i + 32)));
}

/** Rows `PREFIX/GROUP/NAME`. */
export class TestRoots implements RootKind {
  /** The keys of the rows that were marked. */
  read: string[] = [];
  /** Unreadable blobs, which may reference any other blob. */
  missing: BlobHash | undefined;
  /** Runs while the next row is being marked. */
  meanwhile = async () => {};

  constructor(readonly prefix: string) {}

  groupOf = (key: string) => key.slice(0, this.prefix.length + 2);

  root = ({ key, value }: { readonly key: Uint8Array; readonly value: Uint8Array }) => {
    const name = Buffer.from(key).toString();
    return {
      mark: async (marks: { add(blob: BlobHash): void }) => {
        this.read.push(name);
        const { meanwhile } = this;
        this.meanwhile = async () => {};
        await meanwhile();
        const reachability = hashesIn(value);
        for (const blob of reachability) marks.add(blob);
        return !reachability.some((blob) => this.missing !== undefined && hashKey(blob) === hashKey(this.missing));
      },
      label: async () => ({ kind: 'pin', name }) as const,
    };
  };
}
