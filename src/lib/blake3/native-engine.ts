// BLAKE3 with `@napi-rs/blake-hash`, several times faster than WebAssembly. The package is an optional dependency; the
// engine is undefined if it does not load.

import { type BlobHash, hashLength, toDigest, toHash } from '../../base/digest.js';
import { assert } from '../../base/errors.js';
import { loadAddon } from '../../base/node/addon.js';
import type { HashEngine } from './hash-engine.js';

/** Its declarations ask for a `Buffer`, but it reads any `Uint8Array`. */
type NativeModule = typeof import('@napi-rs/blake-hash');

const decoded = Buffer.alloc(hashLength);

/** Takes the hash as text, because freeing a buffer allocated by the addon costs more than hashing 2 KiB. */
function decodeHash(text: string): BlobHash {
  assert(decoded.write(text, 'base64url') === hashLength, 'the native hash has 32 bytes');
  return toHash(new Uint8Array(decoded));
}

function engineOf(native: NativeModule): HashEngine {
  return {
    name: 'native',
    hash: (bytes) => decodeHash(native.blake3UrlSafeBase64(bytes as Buffer)),
    createHasher() {
      const state = new native.Blake3Hasher();
      let size = 0;
      return {
        update(bytes) {
          state.update(bytes as Buffer);
          size += bytes.length;
        },
        digest: () => toDigest(toHash(new Uint8Array(state.digestBuffer())), size),
        discard: () => {},
      };
    },
  };
}

const native = loadAddon<NativeModule>('@napi-rs/blake-hash');

export const nativeEngine: HashEngine | undefined = native && engineOf(native);
