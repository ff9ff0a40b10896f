// BLAKE3 in WebAssembly, the portable fallback. A hasher holds WebAssembly memory until it is ended. The module is
// loaded synchronously on first use, since a top-level `await` would stop CommonJS programs from requiring the library.

import { createRequire } from 'node:module';
import { toDigest, toHash } from '../../base/digest.js';
import type { HashEngine } from './hash-engine.js';

type WasmModule = typeof import('blake3-wasm');

let loaded: WasmModule | undefined;

function wasm(): WasmModule {
  loaded ??= createRequire(import.meta.url)('blake3-wasm') as WasmModule;
  return loaded;
}

export const wasmEngine: HashEngine = {
  name: 'wasm',
  hash: (bytes) => toHash(new Uint8Array(wasm().hash(bytes) as Uint8Array)),
  createHasher() {
    const state = wasm().createHash();
    let size = 0;
    return {
      update(bytes) {
        state.update(bytes);
        size += bytes.length;
      },
      digest: () => toDigest(toHash(new Uint8Array(state.digest())), size),
      discard: () => state.dispose(),
    };
  },
};
