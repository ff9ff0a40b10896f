// Zstandard from `node:zlib`, which has it from Node 22.15. The engine is undefined on earlier versions.

import * as zlib from 'node:zlib';
import { frameBytesMax } from './frame-format.js';
import type { ZstdEngine } from './zstd-engine.js';

interface Options {
  readonly chunkSize: number;
  readonly params?: Readonly<Record<number, number>>;
  readonly pledgedSrcSize?: number;
  readonly maxOutputLength?: number;
}

/** Missing from the types of Node 20. */
interface NodeZstd {
  zstdCompressSync(bytes: Uint8Array, options: Options): Uint8Array;
  zstdDecompressSync(bytes: Uint8Array, options: Options): Uint8Array;
}

/** `ZSTD_c_compressionLevel`. */
const levelParameter = 100;

function engineOf(node: NodeZstd): ZstdEngine {
  return {
    name: 'node',
    compress(bytes, level) {
      const params = { [levelParameter]: level };
      const chunkSize = frameBytesMax(bytes.length);
      // The copy lets go of the unused rest of the output buffer.
      return new Uint8Array(node.zstdCompressSync(bytes, { params, chunkSize, pledgedSrcSize: bytes.length }));
    },
    decompressFrame(frame, sizeBytesMax) {
      // Node allocates a second buffer when the first is exactly full, and accepts no limit of zero.
      const chunkSize = Math.min(sizeBytesMax, 16 * frame.length) + zlib.constants.Z_MIN_CHUNK;
      const content = node.zstdDecompressSync(frame, { chunkSize, maxOutputLength: Math.max(1, sizeBytesMax) });
      if (content.length > sizeBytesMax) throw new RangeError('the frame is not empty');
      return content;
    },
  };
}

export const nodeEngine: ZstdEngine | undefined =
  'zstdCompressSync' in zlib ? engineOf(zlib as object as NodeZstd) : undefined;
