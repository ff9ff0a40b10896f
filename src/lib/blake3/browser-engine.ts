// BLAKE3 in WebAssembly, for browsers. The package embeds its WebAssembly in JavaScript, so bundlers cannot lose it.
// All hashers share one module and swap their state in and out of it.

import { createBLAKE3 } from 'hash-wasm';
import { toDigest, toHash } from '../../base/digest.js';
import type { HashEngine } from './hash-engine.js';

const module = await createBLAKE3();

interface State {
  /** Undefined before the first bytes, and while the module holds the state. */
  saved?: Uint8Array | undefined;
}
/** The hasher whose state the module holds. */
let active: State | undefined;

function activate(state: State): void {
  if (active === state) return;
  if (active !== undefined) active.saved = module.save();
  if (state.saved === undefined) module.init();
  else module.load(state.saved);
  active = state;
}

function finish(state: State): Uint8Array {
  activate(state);
  active = undefined;
  return module.digest('binary');
}

export const browserEngine: HashEngine = {
  name: 'wasm',
  hash(bytes) {
    const state: State = {};
    activate(state);
    module.update(bytes);
    return toHash(finish(state));
  },
  createHasher() {
    const state: State = {};
    let size = 0;
    return {
      update(bytes) {
        activate(state);
        module.update(bytes);
        size += bytes.length;
      },
      digest: () => toDigest(toHash(finish(state)), size),
      discard() {
        if (active === state) active = undefined;
      },
    };
  },
};
