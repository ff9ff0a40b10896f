// What pins need: a blob, or all that a tree or a file is made of.

import type { BlobStore } from '../../base/blob-store.js';
import type { Referrer, RootKind } from '../../store/gc/root.js';
import { manifestsNeed } from '../file/file-roots.js';
import { treeNeed } from '../tree/tree-roots.js';
import { decodePin, type Pin, pinKeys } from './pin-rows.js';

export function pinRoots(store: Pick<BlobStore, 'open'>): RootKind {
  return {
    prefix: Buffer.from(pinKeys.all()).toString(),
    groupOf: (key) => key.slice(0, key.lastIndexOf('/') + 1),
    holder({ value }) {
      const { name } = decodePin(value);
      return { kind: 'pin', id: name, name: async () => name };
    },
    root({ value }) {
      const pin = decodePin(value);
      return { mark: pinNeed(store, pin).mark, describe: async () => `the pin ${JSON.stringify(pin.name)}` };
    },
  };
}

export function pinNeed(store: Pick<BlobStore, 'open'>, { kind, blob }: Pick<Pin, 'kind' | 'blob'>): Referrer {
  if (kind === 'tree') return treeNeed(store, blob);
  if (kind === 'file') return manifestsNeed(store, [blob]);
  return {
    async mark(marks) {
      marks.add(blob);
      return true;
    },
  };
}
