// Downloads a whole file by its manifest to the target of `-o`, and continues what an interrupted run has left.

import { type BlobHash, hashHex } from '../../base/digest.js';
import { openManifest } from '../../client/blobs/manifest-file.js';
import { checked } from '../../client/files/checked-download.js';
import type { Resumption } from '../../client/transport/resumption.js';
import { hashEngine } from '../../lib/blake3/hasher.js';
import type { CommandContext } from '../command/command-context.js';
import { writePieces } from './write-pieces.js';

export async function downloadManifest(context: CommandContext, manifest: BlobHash, path: string): Promise<void> {
  const { client, signal } = context;
  const { bytes, reader } = await openManifest(client, manifest, signal);
  const resumption: Resumption = {
    hex: hashHex(manifest),
    size: bytes,
    signal,
    async *rest(start) {
      // The writer frees the pieces, and those of `getFile` may share their buffers.
      for await (const piece of client.getFile(manifest, { start, signal })) yield new Uint8Array(piece);
    },
    verify: (pieces) => checked(pieces, reader.chunksFrom(0), hashEngine),
  };
  await writePieces(context, { path, label: 'get', bytes, pieces: resumption.rest(0), givesBuffers: true, resumption });
}
