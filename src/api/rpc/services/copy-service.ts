// cairn.v1.CopyService: reads and writes blobs in their stored form.
// Binary calls of ReadFrames normally run ../fast-path/read-frames.ts.

import type { ServiceImpl } from '@connectrpc/connect';
import type { Clock } from '../../../base/clock.js';
import { toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { clientLimits } from '../../../base/limits/client.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { BlobStore, Collectable } from '../../../base/store/blob-store.js';
import { loadManifestNode } from '../../../format/chunk/manifest-reader.js';
import { CopyRetention, type CopyService, type ReadFramesRequest } from '../../../gen/cairn/v1/copy_service_pb.js';
import type { StoreChunked } from '../../../store/copy/copy-target.js';
import { storeAll, writeFramed } from '../../../store/copy/copy-target.js';
import type { BlobPiece, StoredForms } from '../../../store/copy/stored-forms.js';
import { pieceEnd } from '../../../store/copy/stored-forms.js';
import type { HeldBytes } from '../../flow/held-bytes.js';
import { fromDigestMessage } from '../blobs/digest-message.js';
import { refuseTooMany } from '../blobs/missing-digests.js';
import { refuseOversized } from '../blobs/upload.js';
import { callStateKey } from '../call/call-state.js';
import { untilAborted } from '../call/until-aborted.js';
import { untilDone } from '../call/until-done.js';

export interface CopyCalls {
  /** Those of the whole deployment for clients, and those of the local replica for other nodes. */
  readonly forms: StoredForms;
  acceptedForms(): Promise<{ readonly frames: boolean; readonly chunks: boolean; readonly trustsCopies?: boolean }>;
  /** Hashes the whole blob, unless the manifest `isTrusted`. */
  storeChunked(...call: [...Parameters<StoreChunked>, isTrusted: boolean]): Promise<void>;
}

interface CopyServiceDeps extends CopyCalls {
  readonly store: BlobStore;
  readonly clock: Pick<Clock, 'after'>;
}

export function copyService(deps: CopyServiceDeps): ServiceImpl<typeof CopyService> {
  const { forms, store, clock } = deps;
  return {
    async listForms({ digests }) {
      refuseTooMany(digests.length, protocolLimits.batchItemsCountMax, 'digests');
      const found = await forms.describe(digests.map(fromDigestMessage));
      return {
        forms: found.map((form) => {
          if (form === undefined) return { isMissing: true };
          const { manifest, ...flags } = form;
          return { ...flags, ...(manifest && { manifest: manifest.root, chunkCount: BigInt(manifest.chunkCount) }) };
        }),
      };
    },

    async readFrames(request, { values }) {
      const found = await forms.readFrames(await requestedPieces(request, values.get(callStateKey)?.held));
      return {
        pieces: found.map((read = []) => (read instanceof CairnError ? { isUnreadable: true } : { frames: [...read] })),
      };
    },

    getAcceptedForms: () => deps.acceptedForms(),

    async writeCopies(request) {
      const blobs = request.blobs.map(({ digest, data, frames }) => ({
        digest: fromDigestMessage(digest),
        bytes: data,
        frames,
      }));
      checkedTotal(blobs.map(({ digest }) => digest.size));
      const framed = blobs.filter(({ frames }) => frames.length > 0);
      const plain = blobs.filter(({ frames }) => frames.length === 0);
      const collectable = await admit(deps, request.retention, framed.length > 0);
      await writeFramed(store, framed, collectable);
      if (plain.length > 0) await storeAll(store, plain, collectable);
      return {};
    },

    async writeCopy(requests, { signal }) {
      const messages = untilAborted(requests, signal);
      const { done, value: first } = await messages.next();
      if (done) throw new CairnError('invalid_argument', 'the stream has no message');
      const { digest, retention, asFrames, data } = first;
      const expect = fromDigestMessage(digest);
      refuseOversized(expect);
      async function* pieces() {
        yield data;
        for await (const message of messages) yield message.data;
      }
      const collectable = await admit(deps, retention, asFrames);
      await store.write(pieces(), { expect, collectable, isFrames: asFrames || undefined, signal });
      return {};
    },

    async *writeChunked(request, { signal }) {
      const [digest, root] = [fromDigestMessage(request.digest), toHash(request.manifest)];
      refuseOversized(digest);
      const { bytes, chunkCount } = await loadManifestNode(store, root);
      if (bytes !== digest.size) throw new CairnError('digest_mismatch', `the manifest has ${bytes} bytes`);
      const collectable = await admit(deps, request.retention, false);
      const storing = deps.storeChunked(
        digest,
        { root, bytes, chunkCount },
        { collectable, signal },
        request.isTrusted,
      );
      for await (const done of untilDone(storing, clock)) yield { done };
    },
  };
}

/** Charges the call with their bytes. */
export async function requestedPieces(
  request: ReadFramesRequest,
  held: Pick<HeldBytes, 'reserve'> | undefined,
): Promise<BlobPiece[]> {
  const pieces = request.pieces.map(({ digest, start }) => ({
    digest: fromDigestMessage(digest),
    start: Number(start),
  }));
  if (pieces.some(({ digest, start }) => start >= digest.size || start % storeLimits.readBytesMax !== 0)) {
    throw new CairnError(
      'invalid_argument',
      `a piece must start within its blob, at a multiple of ${storeLimits.readBytesMax}`,
    );
  }
  const bytes = checkedTotal(pieces.map((piece) => pieceEnd(piece) - piece.start));
  await held?.reserve('processing', bytes);
  return pieces;
}

function checkedTotal(sizes: readonly number[]): number {
  refuseTooMany(sizes.length, protocolLimits.batchItemsCountMax, 'items');
  const total = sizes.reduce((sum, size) => sum + size, 0);
  if (total <= clientLimits.batchReadBytesMax) return total;
  throw new CairnError('invalid_argument', `a batch must not cover more than ${clientLimits.batchReadBytesMax} bytes`);
}

/** Returns the flag with which the blobs are stored. */
async function admit(deps: CopyCalls, retention: CopyRetention, hasFrames: boolean): Promise<Collectable | undefined> {
  const { frames, chunks } = await deps.acceptedForms();
  if (hasFrames && !frames) {
    throw new CairnError(
      'failed_precondition',
      'the server accepts no compressed blobs now: check `cairn status`, and try again',
    );
  }
  if (retention === CopyRetention.CHUNK) return chunks ? 'chunk' : true;
  return retention === CopyRetention.COLLECTABLE || undefined;
}
