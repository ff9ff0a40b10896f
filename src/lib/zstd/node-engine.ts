// Zstandard from `node:zlib`, which has it from Node 22.15. The engine is undefined on earlier versions.

import type { Transform } from 'node:stream';
import * as zlib from 'node:zlib';
import { blockBytesMax, frameBytesMax } from './frame-format.js';
import type { FrameDecoder, ZstdEngine } from './zstd-engine.js';

interface Options {
  readonly chunkSize: number;
  readonly params?: Readonly<Record<number, number>>;
  readonly pledgedSrcSize?: number;
  readonly maxOutputLength?: number;
  readonly highWaterMark?: number;
}

/** Missing from the types of Node 20. */
interface NodeZstd {
  zstdCompressSync(bytes: Uint8Array, options: Options): Uint8Array;
  zstdDecompressSync(bytes: Uint8Array, options: Options): Uint8Array;
  createZstdDecompress(options: Options): Transform;
}

/** `ZSTD_c_compressionLevel`. */
const levelParameter = 100;

function engineOf(node: NodeZstd): ZstdEngine {
  return {
    name: 'node',
    compress(bytes, level) {
      const params = { [levelParameter]: level };
      const chunkSize = frameBytesMax(bytes.length);
      // The copy releases the unused rest of the output buffer.
      return new Uint8Array(node.zstdCompressSync(bytes, { params, chunkSize, pledgedSrcSize: bytes.length }));
    },
    decompressFrame(frame, sizeBytesMax) {
      // Node allocates a second buffer when the first is exactly full, and accepts no limit of zero.
      const chunkSize = sizeBytesMax + zlib.constants.Z_MIN_CHUNK;
      try {
        const content = node.zstdDecompressSync(frame, { chunkSize, maxOutputLength: Math.max(1, sizeBytesMax) });
        return content.length > sizeBytesMax ? undefined : content;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') return undefined;
        throw error;
      }
    },
    // The stream buffers the content of a whole block, so that a write completes without a concurrent read.
    openDecoder: () =>
      decoderOver(node.createZstdDecompress({ chunkSize: 2 * blockBytesMax, highWaterMark: 2 * blockBytesMax })),
  };
}

function decoderOver(stream: Transform): FrameDecoder {
  let fail: (error: Error) => void = () => {};
  stream.on('error', (error) => fail(error));
  return {
    decode: (part) =>
      new Promise((resolve, reject) => {
        // Node does not call back after a decoding error.
        fail = reject;
        stream.write(part, (error) => (error ? reject(error) : resolve(stream.read() ?? new Uint8Array(0))));
      }),
    close: () => void stream.destroy(),
  };
}

export const nodeEngine: ZstdEngine | undefined =
  'zstdCompressSync' in zlib ? engineOf(zlib as object as NodeZstd) : undefined;
