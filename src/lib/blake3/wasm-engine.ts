// BLAKE3 in WebAssembly, the portable fallback. A hasher holds WebAssembly memory until it is ended. The module is
// loaded synchronously on first use, since a top-level `await` would stop CommonJS programs from requiring the library.

import { type BlobHash, hashLength, toDigest, toHash } from '../../base/digest.js';
import { assert } from '../../base/errors.js';
import { readPackageFile } from '../../base/node/package-file.js';
import { exportsOf } from '../../base/wasm-module.js';
import type { HashEngine, Hasher } from './hash-engine.js';

type Pointer = number;

/** The module inside `blake3-wasm`. The package's own functions read it from a file, which bundlers lose. */
interface Library {
  readonly memory: { readonly buffer: ArrayBuffer };
  __wbindgen_malloc(sizeBytes: number): Pointer;
  create_hasher(): Pointer;
  __wbg_blake3hash_free(state: Pointer): void;
  /** Frees the input. */
  blake3hash_update(state: Pointer, input: Pointer, inputBytes: number): void;
  blake3hash_digest(state: Pointer, output: Pointer, outputBytes: number): void;
}

/** The module's memory never shrinks, so input passes through it in pieces. */
const pieceBytes = 64 * 1024;

let loaded: { readonly library: Library; readonly output: Pointer } | undefined;

function load(): NonNullable<typeof loaded> {
  const code = readPackageFile('blake3-wasm', 'wasm/nodejs/blake3_js_bg.wasm');
  const imports = { __wbindgen_placeholder__: { __wbindgen_throw: () => assert(false, 'the hasher is in use') } };
  const library = exportsOf(code, imports) as Library;
  return { library, output: library.__wbindgen_malloc(hashLength) };
}

function createHasher(): Hasher {
  loaded ??= load();
  const { library, output } = loaded;
  let state = library.create_hasher();
  let size = 0;
  const discard = () => {
    if (state !== 0) library.__wbg_blake3hash_free(state);
    state = 0;
  };
  return {
    update(bytes) {
      for (let at = 0; at < bytes.length; at += pieceBytes) {
        const piece = bytes.subarray(at, at + pieceBytes);
        const input = library.__wbindgen_malloc(piece.length);
        new Uint8Array(library.memory.buffer).set(piece, input);
        library.blake3hash_update(state, input, piece.length);
      }
      size += bytes.length;
    },
    digest() {
      library.blake3hash_digest(state, output, hashLength);
      discard();
      return toDigest(toHash(new Uint8Array(library.memory.buffer, output, hashLength).slice()), size);
    },
    discard,
  };
}

function hash(bytes: Uint8Array): BlobHash {
  const hasher = createHasher();
  hasher.update(bytes);
  return hasher.digest().hash;
}

export const wasmEngine: HashEngine = { name: 'wasm', hash, createHasher };
