// The steps of DeltaService.Assemble as a part of an upload session. The session is what makes a delta resumable: it keeps the
// stored chunks that the steps have named, and the bytes between them, like those of any other part.

import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { fileLimits } from '../../../base/limits/file.js';
import { blobPieces } from '../../../base/store/blob-pieces.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { Chunk } from '../../../format/chunk/chunk.js';
import { openChunk } from '../../../format/chunk/read-chunks.js';
import type { AssembleRequest_Header, AssembleRequest_Session } from '../../../gen/cairn/v1/delta_service_pb.js';
import type { FilePiece } from '../../../names/file/chunk-writer.js';
import type { UploadSessions } from '../../../names/file/session/upload-sessions.js';
import type { Principal } from '../../auth/principal.js';
import { authorizeUpload } from '../../auth/upload-access.js';
import { writerOf } from '../../auth/writers.js';
import { fromDigestMessage } from '../blobs/digest-message.js';

export interface SessionPartDeps {
  readonly store: BlobStore;
  readonly sessions: Pick<UploadSessions, 'originOf' | 'info' | 'append'>;
}

export interface SessionPart {
  /** The size of the whole file. */
  readonly size: number;
  /** `pieces` begin at the header's `resume_offset`. Resolves when they are durable. */
  append(pieces: AsyncIterable<FilePiece>): Promise<void>;
}

/** Validates and authorizes a header that has a session. */
export async function openSessionPart(
  { store, sessions }: SessionPartDeps,
  header: AssembleRequest_Header,
  { uploadId, offset: wireOffset, sender, after }: AssembleRequest_Session,
  { principal, signal }: { readonly principal: Principal; readonly signal: AbortSignal },
): Promise<SessionPart> {
  if (header.file !== undefined || header.digest !== undefined || header.copiesMin !== 0) {
    throw new CairnError('invalid_argument', 'session is not allowed with file, digest or copies_min');
  }
  if (sender !== undefined && (sender === '' || sender.length > fileLimits.uploadSenderCharactersMax)) {
    throw new CairnError(
      'invalid_argument',
      `sender must have 1 to ${fileLimits.uploadSenderCharactersMax} characters`,
    );
  }
  const [offset, start] = [Number(wireOffset), Number(header.resumeOffset ?? 0)];
  if (start > offset) throw new CairnError('out_of_range', "resume_offset is beyond the session's offset");
  await authorizeUpload(sessions, principal, 'write:name', uploadId);
  const { size } = await sessions.info(uploadId);
  const chunksDigest: Digest | undefined = header.chunksDigest && fromDigestMessage(header.chunksDigest);
  if (chunksDigest !== undefined && chunksDigest.size !== size) {
    throw new CairnError('invalid_argument', `the session's file has ${size} bytes, not ${chunksDigest.size}`);
  }
  // The caller may have built the manifest of a base too.
  const claimant = { writer: writerOf(principal) };
  const options = { sender, after, claimant, chunksDigest, signal };
  return {
    size,
    async append(pieces) {
      await sessions.append(uploadId, offset, skipping(store, pieces, offset - start), options);
    },
  };
}

/** Drops the first bytes of the pieces. The rest of a stored chunk that the session has in part travels as bytes. */
async function* skipping(store: BlobStore, pieces: AsyncIterable<FilePiece>, bytes: number): AsyncGenerator<FilePiece> {
  let left = bytes;
  const skip = (piece: Uint8Array) => {
    const rest = piece.subarray(left);
    left -= piece.length - rest.length;
    return rest;
  };
  for await (const piece of pieces) {
    if (left === 0) yield piece;
    else if (piece instanceof Uint8Array) yield skip(piece);
    else {
      const whole: Chunk[] = [];
      for (const chunk of piece) {
        if (left === 0) whole.push(chunk);
        else if (left >= chunk.digest.size) left -= chunk.digest.size;
        else for await (const read of bytesOf(store, chunk)) yield skip(read);
      }
      if (whole.length > 0) yield whole;
    }
  }
}

async function* bytesOf(store: BlobStore, chunk: Chunk): AsyncGenerator<Uint8Array> {
  const handle = await openChunk(store, chunk);
  try {
    yield* blobPieces(handle);
  } finally {
    await handle.close();
  }
}
