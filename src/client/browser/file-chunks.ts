// Content-defined chunking with the server's default parameters, so that browser uploads deduplicate with all others.

import { createSHA256 } from 'hash-wasm';
import { BlobReader } from '../../base/blob-reader.js';
import { concatBytes } from '../../base/bytes.js';
import { toDigest } from '../../base/digest.js';
import { clientLimits } from '../../base/limits/client.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import { createCutter, defaultChunking } from '../../format/chunk/chunking.js';
import { fastCdcSizes } from '../../format/chunk/fastcdc.js';
import { browserEngine } from '../../lib/blake3/browser-engine.js';
import { wrongType } from '../arguments.js';

export interface FileChunk extends Chunk {
  readonly bytes: Uint8Array;
}

/** Reads a few megabytes ahead. Throws `failed_precondition` if the file is unreadable or changed after selection. */
export async function* fileChunks(content: Blob): AsyncGenerator<FileChunk> {
  if (!(content instanceof Blob)) throw wrongType('content', 'a Blob or a File', content);
  const cutter = createCutter(defaultChunking);
  const { max } = fastCdcSizes(defaultChunking.averageBytes);
  const reader = new BlobReader(content);
  let rest: Uint8Array = await reader.read(0, clientLimits.filePartBytes);
  for (let read = rest.length; read < content.size || rest.length > 0;) {
    if (rest.length < max && read < content.size) {
      const next = await reader.read(read, clientLimits.filePartBytes);
      read += next.length;
      rest = concatBytes([rest, next]);
    }
    const taken = cutter.advance(rest);
    // `rest` holds a maximum-size chunk unless the file ends, so no boundary means that this is the last chunk.
    const bytes = cutter.ended ? rest.subarray(0, taken) : rest;
    rest = rest.subarray(bytes.length);
    yield { bytes, digest: toDigest(browserEngine.hash(bytes), bytes.length), sha256: await sha256Of(bytes) };
  }
}

/** Falls back to a library, because Web Crypto exists only in secure contexts. */
async function sha256Of(bytes: Uint8Array): Promise<Uint8Array> {
  const subtle = crypto.subtle as typeof crypto.subtle | undefined;
  if (subtle !== undefined) return new Uint8Array(await subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>));
  return (await createSHA256()).update(bytes).digest('binary');
}
