// Verifies a local file against a digest, and decodes slices. Needs no server.

import { type BlobHash, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { fileChunks } from '../../client/local/file-chunks.js';
import { hashFile } from '../../client/local/hash-file.js';
import { SliceDecoder } from '../../lib/blake3/slice/slice-decoder.js';
import { SubtreeHasher } from '../../lib/blake3/slice/subtree-hasher.js';
import type { CommandContext } from '../command/command-context.js';
import type { GivenRange } from '../command/range-argument.js';
import { digestJson, formatPath } from '../terminal/format.js';
import type { NamedFile } from './hash-files.js';
import { writePieces } from './write-pieces.js';

/** Throws `corrupt` if the file has another digest. */
export async function verifyFile({ log }: CommandContext, { name, path }: NamedFile, hash: BlobHash): Promise<void> {
  const digest = await hashFile(path);
  if (!hashesEqual(digest.hash, hash)) {
    throw new CairnError(
      'corrupt',
      `${formatPath(name)} has the digest ${formatHash(digest.hash)}, expected ${formatHash(hash)}`,
    );
  }
  log(`${formatPath(name)} is ${formatHash(hash)}`, { ...digestJson(digest), name });
}

/** Writes the verified bytes of the range. Throws `corrupt` if the file is not a valid slice of it. */
export async function openSlice(
  context: CommandContext,
  { name, path }: NamedFile,
  hash: BlobHash,
  { start, length }: GivenRange,
  output: string | undefined,
): Promise<void> {
  const decoder = new SliceDecoder(await SubtreeHasher.load(), hash, {
    start,
    end: length === undefined ? undefined : start + length,
  });
  async function* proven(): AsyncGenerator<Uint8Array> {
    for await (const piece of fileChunks(path)) yield* decoder.push(new Uint8Array(piece));
    decoder.end();
  }
  await writePieces(context, { path: output, label: formatPath(name), pieces: proven() });
}
