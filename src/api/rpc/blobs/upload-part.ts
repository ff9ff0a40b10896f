// BlobService.UploadPart, for the general handler and the fast path. It reports the blob's size as the offset only when
// the blob is verified and stored.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { toDigest, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { UploadPartRequest, UploadPartResponseSchema } from '../../../gen/cairn/v1/blob_service_pb.js';
import type { Principal } from '../../auth/principal.js';
import { writePart } from '../../uploads/resumable-write.js';
import { fromDigestMessage } from './digest-message.js';
import { isPresent, refuseOversized, type UploadDeps } from './upload.js';

/** Keeps no reference to the request's memory. */
export async function uploadPart(
  deps: UploadDeps,
  request: UploadPartRequest,
  principal: Principal,
): Promise<MessageInitShape<typeof UploadPartResponseSchema>> {
  const { hash, size } = fromDigestMessage(request.digest);
  const digest = toDigest(toHash(new Uint8Array(hash)), size);
  refuseOversized(digest);
  const end = request.offset + BigInt(request.data.length);
  if (end > size) throw new CairnError('invalid_argument', `the part ends at ${end}, but the blob has ${size} bytes`);
  const start = Number(request.offset);
  const [collectable, copiesMin] = [request.collectable || undefined, request.copiesMin || undefined];
  const stored = { offset: BigInt(size), keptUntilMs: BigInt(deps.keptUntil?.() ?? 0) };
  const intent = collectable ? 'hold' : 'keep';
  if (await isPresent(deps.store, digest, { copiesMin, intent, precedesWrite: start === 0 }))
    return { existed: true, ...stored };
  const outcome = await writePart(deps, { principal, digest, collectable, copiesMin }, start, request.data);
  if (typeof outcome === 'number') return { offset: BigInt(outcome) };
  return { existed: outcome.existed, copies: outcome.copies ?? 0, ...stored };
}
