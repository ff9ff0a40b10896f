// cairn.v1.DeltaService: transfers that skip the data that the receiver already has.

import type { HandlerContext } from '@connectrpc/connect';
import { CairnError } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { transferLimits } from '../../../base/limits/transfer.js';
import { type ByteRange, resolveRange } from '../../../base/range.js';
import { blobAverageBytes } from '../../../format/chunk/chunking.js';
import { fastCdcSizes } from '../../../format/chunk/fastcdc.js';
import { DeltaService, type ReadRangesRequest } from '../../../gen/cairn/v1/delta_service_pb.js';
import { authorize } from '../../auth/principal.js';
import { authorizeBlobs, type PublicBlobDeps } from '../../auth/public-blobs.js';
import { toDigestMessage } from '../blobs/digest-message.js';
import { refuseTooMany } from '../blobs/missing-digests.js';
import { callStateKey, principalKey } from '../call/call-state.js';
import { nodeRequestKey } from '../call/peer.js';
import { type RpcService, rpcService } from '../call/rpc-service.js';
import { untilDone } from '../call/until-done.js';
import { type AssembleDeps, assemble } from './assemble.js';
import { ChunkLists } from './chunk-lists.js';
import { type PromoteDeps, promote } from './promote.js';
import { encodeChunking, storedPage } from './stored-chunks.js';
import { appendRange, findContent } from './stored-content.js';

export function deltaService(deps: AssembleDeps & PromoteDeps & PublicBlobDeps): RpcService {
  const { clock } = deps;
  const lists = new ChunkLists(clock);
  const authorizeContent = (message: ReadRangesRequest['content'], values: HandlerContext['values']) =>
    authorizeBlobs(
      deps,
      values.get(principalKey),
      message?.kind.case === undefined ? [] : [message.kind.value],
      message?.kind.case,
    );
  return rpcService(DeltaService, {
    async listChunks({ content: message, averageBytes, start: first, strideBytes, ranges }, { signal, values }) {
      const isStored = averageBytes === 0 && strideBytes === 0n && ranges.length === 0;
      if (!isStored) checkAverage(averageBytes);
      if (ranges.length > 0 && (first !== 0n || strideBytes !== 0n)) {
        throw new CairnError('invalid_argument', 'ranges are not allowed with start or stride_bytes');
      }
      if (isStored && message === undefined)
        return { chunking: encodeChunking(deps.files.chunking, true), appendsToSessions: true };
      await authorizeContent(message, values);
      const content = await findContent(deps, message, signal);
      const { start } = resolveRange(content.size, first, undefined);
      const [request, sizeBytes] = [{ content, averageBytes, start, signal }, BigInt(content.size)];
      if (isStored) {
        const chunking = encodeChunking(
          deps.files.chunking,
          content.blob !== undefined && content.manifest !== undefined,
        );
        const chunks = content.manifest ? await storedPage(deps.store, content.manifest, start) : new Uint8Array(0);
        return { chunks, sizeBytes, chunking, blobAverageBytes: blobAverageBytes(deps.files.chunking) };
      }
      if (ranges.length > 0) return { chunks: await lists.ranges(request, rangesOf(ranges, content.size)), sizeBytes };
      if (strideBytes === 0n) return { chunks: await lists.page(request), sizeBytes };
      const { rows, nextStart } = await lists.sample(request, Number(strideBytes));
      return { chunks: rows, sizeBytes, nextStart: BigInt(nextStart) };
    },

    async *readRanges(request, { signal, values }) {
      await authorizeContent(request.content, values);
      // An open blob keeps its chunks if it is deleted, so a download does not read by the manifest.
      const content = await findContent({ ...deps, edits: undefined }, request.content, signal);
      for await (const piece of content.read(rangesOf(request.ranges, content.size))) {
        for (let start = 0; start < piece.length; start += callLimits.downloadMessageBytesMax) {
          yield { data: piece.subarray(start, start + callLimits.downloadMessageBytesMax) };
        }
      }
    },

    async *assemble(requests, context) {
      const principal = context.values.get(principalKey);
      authorize(principal, 'read:blob');
      const work = assemble(deps, requests, context.signal, principal);
      if (isFullDuplex(context)) for await (const isDone of untilDone(work, clock)) if (!isDone) yield {};
      yield { result: await work };
    },

    async *promote(request, { signal, values }) {
      authorize(values.get(principalKey), 'read:blob');
      const work = promote(deps, request, { signal, held: values.get(callStateKey)?.held });
      for await (const isDone of untilDone(work, clock)) if (!isDone) yield {};
      yield { result: { missing: (await work).map(toDigestMessage) } };
    },
  });
}

function checkAverage(averageBytes: number): void {
  if (averageBytes < transferLimits.deltaChunkBytesMin) {
    throw new CairnError('invalid_argument', `average_bytes must be at least ${transferLimits.deltaChunkBytesMin}`);
  }
  fastCdcSizes(averageBytes);
}

/** The order keeps one call from reading more than the content. */
function rangesOf(ranges: ReadRangesRequest['ranges'], size: number): ByteRange[] {
  refuseTooMany(ranges.length, transferLimits.deltaStepsCountMax, 'ranges');
  const resolved: ByteRange[] = [];
  for (const { start, length } of ranges) {
    const range = resolveRange(size, start, length);
    if (range.start < (resolved.at(-1)?.end ?? 0)) {
      throw new CairnError('invalid_argument', 'the ranges must be ascending, and must not overlap');
    }
    appendRange(resolved, range);
  }
  return resolved;
}

/** An HTTP/1.1 proxy may stop forwarding a request once its response has started. */
function isFullDuplex({ values }: HandlerContext): boolean {
  return values.get(nodeRequestKey)?.httpVersion.startsWith('1.') !== true;
}
