// The chunks of a page's file, cut and hashed as servers do it by default, so that equal content has equal chunks however it came.

import { createSHA256 } from 'hash-wasm';
import { concatBytes } from '../../base/bytes.js';
import { toDigest } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import { createCutter, defaultChunking } from '../../format/chunk/chunking.js';
import { fastCdcSizes } from '../../format/chunk/fastcdc.js';
import { browserEngine } from '../../lib/blake3/browser-engine.js';
import { wrongType } from '../arguments.js';

export interface FileChunk extends Chunk {
  readonly bytes: Uint8Array;
}

/** Reads some megabytes ahead. Throws what the browser says of a file that has changed since it was chosen, or cannot be read. */
export async function* fileChunks(content: Blob): AsyncGenerator<FileChunk> {
  if (!(content instanceof Blob)) throw wrongType('content', 'a Blob or a File', content);
  const cutter = createCutter(defaultChunking);
  const { max } = fastCdcSizes(defaultChunking.averageBytes);
  let rest: Uint8Array = new Uint8Array(0);
  for (let read = 0; read < content.size || rest.length > 0; ) {
    if (rest.length < max && read < content.size) {
      const next = new Uint8Array(await content.slice(read, read + limits.filePartBytes).arrayBuffer());
      read += next.length;
      rest = concatBytes([rest, next]);
    }
    const taken = cutter.advance(rest);
    // A chunk that does not end here ends with the file: otherwise there would be bytes enough for the longest.
    const bytes = cutter.ended ? rest.subarray(0, taken) : rest;
    rest = rest.subarray(bytes.length);
    yield { bytes, digest: toDigest(browserEngine.hash(bytes), bytes.length), sha256: await sha256Of(bytes) };
  }
}

/** Browsers offer their own only to pages that came over https, or from this machine. */
async function sha256Of(bytes: Uint8Array): Promise<Uint8Array> {
  const subtle = crypto.subtle as typeof crypto.subtle | undefined;
  if (subtle !== undefined) return new Uint8Array(await subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>));
  return (await createSHA256()).update(bytes).digest('binary');
}
