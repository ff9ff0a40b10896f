// GC roots of pins: each references one blob, or all blobs of a tree or a file.

import type { BlobStore } from '../../base/store/blob-store.js';
import type { Referrer, RootKind } from '../../store/gc/root.js';
import { manifestsReferrer } from '../file/file-roots.js';
import { treeReferrer } from '../tree/tree-roots.js';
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
      return { mark: pinReferrer(store, pin).mark, label: async () => ({ kind: 'pin', name: pin.name }) };
    },
  };
}

export function pinReferrer(store: Pick<BlobStore, 'open'>, { kind, blob }: Pick<Pin, 'kind' | 'blob'>): Referrer {
  if (kind === 'tree') return treeReferrer(store, blob);
  if (kind === 'file') return manifestsReferrer(store, [blob]);
  return {
    async mark(marks) {
      marks.add(blob);
      return true;
    },
  };
}
