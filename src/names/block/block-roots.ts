// GC roots of numbered files: each version references its nodes and blocks.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BlobHash } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import type { Marks, Referrer, RootKind } from '../../store/gc/root.js';
import { blockKeys, decodeBlockVersion } from './block-rows.js';
import { readBlockNode } from './read-node.js';

const prefix = Buffer.from(blockKeys.allVersions()).toString();

export function blockRoots(store: Pick<BlobStore, 'open'>): RootKind {
  return {
    prefix,
    groupOf: (key) => key.slice(0, key.lastIndexOf('/') + 1),
    holder({ value }) {
      const { ino } = decodeBlockVersion(value);
      return { kind: 'blocks', id: `${ino}`, name: async () => `${ino}` };
    },
    root({ value }) {
      const { ino, version, tree } = decodeBlockVersion(value);
      return {
        mark: blocksReferrer(store, [tree.blob]).mark,
        label: async () => ({ kind: 'numbered_file', name: `${ino}`, version: `${version}` }),
      };
    },
  };
}

/** The references of the versions whose block trees have these roots. */
export function blocksReferrer(store: Pick<BlobStore, 'open'>, roots: readonly BlobHash[]): Referrer {
  return {
    async mark(marks) {
      let isWhole = true;
      for (const root of roots) isWhole = (await markBelow(store, root, marks)) && isWhole;
      return isWhole;
    },
  };
}

async function markBelow(store: Pick<BlobStore, 'open'>, hash: BlobHash, marks: Marks): Promise<boolean> {
  if (!marks.enter(hash)) return true;
  await nextTurn();
  try {
    const { level, children } = await readBlockNode(store, hash);
    let isWhole = true;
    for (const { blob, bytes } of children.values()) {
      if (level === 0) marks.add(blob, bytes);
      else isWhole = (await markBelow(store, blob, marks)) && isWhole;
    }
    return isWhole;
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    return false;
  }
}
