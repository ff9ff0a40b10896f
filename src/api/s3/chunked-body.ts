// Decodes the `aws-chunked` framing of a request's body. Each chunk is `SIZE[;chunk-signature=HEX]`, a line break, its bytes and a
// line break. A chunk of size 0 ends the content, and lines of `NAME:VALUE` may follow it: the trailers, and their signature.

import { createHash, hash } from 'node:crypto';
import { S3Error } from './s3-error.js';
import type { VerifyChunk } from './signature.js';

/** Longest line before a chunk, and all trailers together. */
const framingBytesMax = 1024;
/** Each chunk costs as much as kilobytes of content. Amazon requires 8 KiB of each, but some writers send a stream's pieces as they come. */
const [meanChunkBytesMin, freeChunksCount] = [128, 4096];
const trailerSignature = 'x-amz-trailer-signature';
const lineFeed = 0x0a;

export interface ChunkedBodyOptions {
  /** Undefined unless the chunks are signed, and the server knows the key. */
  readonly verify: VerifyChunk | undefined;
  /** Receives the trailers by their lowercase names, before the content ends. */
  readonly trailers: Map<string, string>;
}

/** Yields views of the body's pieces. A chunk's signature is verified after its bytes, so only the end confirms the content. */
export async function* decodeChunks(
  body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  { verify, trailers }: ChunkedBodyOptions,
): AsyncGenerator<Uint8Array> {
  let expected: 'size' | 'break' | 'trailers' = 'size';
  let [text, leftBytes, signature] = ['', 0, ''];
  let spareBytes = freeChunksCount * meanChunkBytesMin;
  let sha256 = verify && createHash('sha256');
  const endChunk = () => {
    verify?.('chunk', sha256!.digest('hex'), signature);
    sha256 &&= createHash('sha256');
  };
  for await (const piece of body) {
    for (let at = 0; at < piece.length;) {
      if (leftBytes > 0) {
        const bytes = piece.subarray(at, at + leftBytes);
        at += bytes.length;
        leftBytes -= bytes.length;
        sha256?.update(bytes);
        yield bytes;
        continue;
      }
      const lineEnd = expected === 'trailers' ? 0 : piece.indexOf(lineFeed, at) + 1;
      const end = lineEnd || piece.length;
      if (text.length + end - at > framingBytesMax) throw malformed('a line is too long');
      text += String.fromCharCode(...piece.subarray(at, end));
      at = end;
      if (lineEnd === 0) continue;
      if (expected === 'break') {
        if (text !== '\r\n') throw malformed('a chunk is longer than its stated size');
        endChunk();
        expected = 'size';
      } else {
        const match = /^([\da-f]{1,12})(?:;chunk-signature=(\w*))?\r\n$/i.exec(text);
        if (match === null) throw malformed('a chunk does not begin with its size');
        [leftBytes, signature] = [Number.parseInt(match[1]!, 16), match[2] ?? ''];
        spareBytes += leftBytes === 0 ? 0 : leftBytes - meanChunkBytesMin;
        if (spareBytes < 0)
          throw new S3Error(
            'InvalidChunkSizeError',
            `the chunks of aws-chunked must have ${meanChunkBytesMin} bytes on average`,
          );
        if (leftBytes === 0) endChunk();
        expected = leftBytes === 0 ? 'trailers' : 'break';
      }
      text = '';
    }
  }
  if (expected !== 'trailers') throw new S3Error('IncompleteBody', 'the body ends before its last chunk');
  readTrailers(text, { verify, trailers });
}

function readTrailers(text: string, { verify, trailers }: ChunkedBodyOptions): void {
  for (const line of text.split(/\r?\n/).filter(Boolean)) {
    const [, name, value] = /^([\w-]+):(.*)$/.exec(line) ?? [];
    if (name === undefined || trailers.has(name.toLowerCase())) throw malformed('a trailer is invalid');
    trailers.set(name.toLowerCase(), value!.trim());
  }
  const signature = trailers.get(trailerSignature);
  trailers.delete(trailerSignature);
  if (trailers.size === 0 && signature === undefined) return;
  const lines = [...trailers.keys()].sort().map((name) => `${name}:${trailers.get(name)}\n`);
  verify?.('trailers', hash('sha256', lines.join('')), signature ?? '');
}

function malformed(why: string): S3Error {
  return new S3Error('InvalidRequest', `the body is not valid aws-chunked: ${why}`);
}
