// Compares the bytes that an upload session has received with the beginning of local content, by the checksums of its chunks.

import type { UploadSession } from './upload-session.js';

/**
 * Returns the size of the session's chunks, or undefined unless the content begins with them. `sha256Of` gets consecutive
 * ranges. It returns their hash in hex, or undefined if the content is shorter.
 */
export async function matchedBytes(
  session: UploadSession,
  sha256Of: (start: number, size: number) => Promise<string | undefined>,
  signal: AbortSignal | undefined,
): Promise<number | undefined> {
  let at = 0;
  for await (const { size, checksum } of session.receivedChunks(signal)) {
    if (checksum !== `sha256:${await sha256Of(at, size)}`) return undefined;
    at += size;
  }
  return at;
}
