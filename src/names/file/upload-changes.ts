// The upload of a file that keeps stored chunks. Those go into the new manifest as they are, and only the bytes between
// them are cut and hashed. A hash of the chunks' hashes takes the place of a checksum of the bytes.

import { throwIfCanceled } from '../../base/async/interruptible.js';
import type { Digest } from '../../base/digest.js';
import { ChunkWriter, type ChunkWriterDeps, type FilePiece } from './chunk-writer.js';
import type { StoredFile } from './file-info.js';
import { checkContentType, checkFileName } from './file-name.js';
import type { NamedFiles } from './named-files.js';
import type { UploadOptions } from './pending-version.js';

interface UploadChangesDeps extends Pick<ChunkWriterDeps, 'budget'> {
  readonly files: Pick<NamedFiles, 'chunking' | 'beginVersion'>;
}

/** Like `uploadFile`, for content of which some chunks are stored already. For `chunksDigest`, see `checkChunksDigest`. */
export async function uploadChanges(
  { files, budget }: UploadChangesDeps,
  name: string,
  pieces: AsyncIterable<FilePiece>,
  chunksDigest: Digest,
  options: UploadOptions & { readonly expectedSha256?: undefined },
): Promise<StoredFile> {
  checkFileName(name);
  checkContentType(options.contentType);
  const sink = files.beginVersion(name, options);
  const writer = new ChunkWriter({ sink, chunking: files.chunking, budget });
  try {
    await sink.check(0);
    for await (const piece of pieces) await writer.add(piece);
    const last = await writer.finish();
    throwIfCanceled(options.signal);
    return await sink.commit(last, { chunksDigest });
  } finally {
    await writer.close();
    await sink.close();
  }
}
