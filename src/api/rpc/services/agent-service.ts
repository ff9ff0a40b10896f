// cairn.v1.AgentService: the calls that nodes make to each other.

import type { ServiceImpl } from '@connectrpc/connect';
import { concurrently } from '../../../base/async/concurrently.js';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import type { Clock } from '../../../base/clock.js';
import { type BlobHash, toDigest, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import type { WriteOptions, WriteResult } from '../../../base/store/blob-store.js';
import { type NodeSteps, stepNames } from '../../../collect/steps.js';
import {
  AgentService,
  type MergeNotesRequest,
  type ReadNotesRequest,
  type TakeBlobRequest,
} from '../../../gen/cairn/v1/agent_service_pb.js';
import type { NodeSavings } from '../../../savings/savings-backend.js';
import type { LocalStore } from '../../../store/cas/local-store.js';
import type { KeyRecordCalls, NodeKeyRecords } from '../../../store/replicated/key-records/node-key-records.js';
import type { DeleteParticipant } from '../../../store/replicated/replica/delete-participant.js';
import { toDigestMessage } from '../blobs/digest-message.js';
import { refuseTooMany } from '../blobs/missing-digests.js';
import type { RpcService } from '../call/rpc-service.js';
import { untilDone } from '../call/until-done.js';
import { type HoldBlobsDeps, holdBlobs } from './hold-blobs.js';

/** Blobs verified concurrently at another node's request. */
const verifyConcurrencyMax = 4;

export interface FillProgress {
  /** Blobs examined. */
  readonly examined: number;
  /** Blobs fetched, and their total size. */
  readonly copied: number;
  readonly copiedBytes: number;
}

export interface AgentDeps {
  readonly nodeId: string;
  readonly version: string;
  readonly store: Pick<LocalStore, 'list' | 'stat' | 'verify' | 'usage'>;
  readonly clock: Pick<Clock, 'after'>;
  freeBytes(): Promise<number>;
  /** Backfills a partition. Throws `failed_precondition` if this node is not one of its replicas. */
  fill(group: number, signal: AbortSignal, onProgress: (progress: FillProgress) => void): Promise<void>;
  /** Waits until this node has that placement revision, then for the writes of these blobs in flight. */
  writesSettled(blobs: readonly BlobHash[], placementRevision: number): Promise<void>;
  /** Stores a blob on this node only. */
  take(
    source: AsyncIterable<Uint8Array>,
    options: Pick<WriteOptions, 'expect' | 'collectable' | 'isValue' | 'isFrames' | 'signal'>,
  ): Promise<WriteResult>;
  /** Begins a hold on behalf of the calling node. */
  readonly beginHold: HoldBlobsDeps['beginHold'];
  /** This node's side of two-phase delete. Throws `failed_precondition` without replication. */
  swept(): DeleteParticipant;
  /** Throws `failed_precondition` without replication. */
  keyRecords(): NodeKeyRecords;
  readonly savings?: NodeSavings | undefined;
  readonly steps?: NodeSteps | undefined;
}

const cannotConvert = () => new CairnError('unimplemented', 'this store cannot convert its blobs');
const noRecord = new Uint8Array(0);

export function agentService(deps: AgentDeps & HoldBlobsDeps): ServiceImpl<typeof AgentService> {
  const { nodeId, version, store, clock, freeBytes, fill, writesSettled, swept, keyRecords } = deps;
  const savings = () => {
    if (deps.savings === undefined) throw cannotConvert();
    return deps.savings;
  };
  return {
    async describe() {
      const { blobs, bytes } = await store.usage();
      return {
        nodeId,
        version,
        blobCount: BigInt(blobs),
        blobBytes: BigInt(bytes),
        freeBytes: BigInt(await freeBytes()),
      };
    },
    async verify(request, { signal }) {
      const hashes = checkedHashes(request.hashes);
      const throwIfAborted = () => throwIfCanceled(signal);
      const conditions = await concurrently(hashes, verifyConcurrencyMax, signal, (hash) =>
        store.verify(hash, throwIfAborted),
      );
      return {
        damaged: hashes.filter((_, index) => conditions[index] === 'damaged'),
        missing: hashes.filter((_, index) => conditions[index] === 'absent'),
      };
    },
    async *fill({ group }, { signal }) {
      let progress: FillProgress = { examined: 0, copied: 0, copiedBytes: 0 };
      const filling = fill(group, signal, (latest) => {
        progress = latest;
      });
      for await (const done of untilDone(filling, clock)) {
        const { examined, copied, copiedBytes } = progress;
        yield {
          examinedCount: BigInt(examined),
          fetchedCount: BigInt(copied),
          fetchedBytes: BigInt(copiedBytes),
          done,
        };
      }
    },
    async *awaitWrites({ hashes, placementRevision }) {
      const settled = writesSettled(checkedHashes(hashes), Number(placementRevision));
      for await (const done of untilDone(settled, clock)) yield { done };
    },
    takeBlob: takeBlobMethod(deps),
    async *runSavingStep(request, { signal }) {
      const step = stepNames.find((name) => name === request.step);
      if (step === undefined) throw new CairnError('invalid_argument', `unknown step ${JSON.stringify(request.step)}`);
      if (deps.steps === undefined) throw cannotConvert();
      const running = deps.steps.runStep(step, { forgetPaths: request.forgetPaths, signal });
      for await (const done of untilDone(running, clock)) if (!done) yield {};
      const { logicalBytes, storedBytes, keptPathBytes, obstacle = '' } = await running;
      yield {
        done: true,
        obstacle,
        keptPathBytes: BigInt(keptPathBytes),
        logicalBytes: BigInt(logicalBytes),
        storedBytes: BigInt(storedBytes),
      };
    },
    async *shareBlob({ hash, chunkSizes, sharedBytes, like, copies: ranges }, { signal }) {
      const lengths = chunkSizes.length === 0 ? undefined : chunkSizes;
      const copies = ranges.map(({ start, baseStart, length }) => ({
        start: Number(start),
        baseStart: Number(baseStart),
        length: Number(length),
      }));
      const relative = like.length === 0 ? undefined : { hash: toHash(like), sharedBytes: Number(sharedBytes), copies };
      const sharing = savings().shareBlob(toHash(hash), { lengths, relative, signal });
      for await (const done of untilDone(sharing, clock)) yield { done, deferred: done && (await sharing).isDeferred };
    },
    async *takeChunked({ hash, manifest: root, sizeBytes, chunkCount, asPart }, { signal }) {
      const digest = toDigest(toHash(hash), sizeBytes);
      const manifest = { root: toHash(root), bytes: digest.size, chunkCount: Number(chunkCount) };
      const taking = savings().takeChunked(digest, manifest, { collectable: asPart || undefined, signal });
      for await (const done of untilDone(taking, clock)) yield done ? { done, ...(await taking) } : {};
    },
    shareHold: (_request, { signal }) => holdBlobs(deps, signal),
    async condemnParts({ sweep, hashes, ordered, unusedSeconds }) {
      const cause =
        unusedSeconds === undefined ? (ordered ? 'ordered' : 'unneeded') : { unusedSeconds: unusedSeconds | 0 };
      return { staying: await swept().prepare(sweep, checkedHashes(hashes), cause) };
    },
    findHeldParts: async ({ hashes, areStandalone }) => ({
      held: await swept().findHeld(checkedHashes(hashes), areStandalone),
    }),
    async endSweep({ sweep, unneeded }) {
      const { deleted, aborted } = await swept().commit(sweep, checkedHashes(unneeded));
      return { deleted: [...deleted], spared: [...aborted] };
    },
    ...keyRecordCalls(keyRecords),
    async listOwnNotes({ after }) {
      const found = await keyRecords().listNotes(after.length === 0 ? undefined : toHash(after));
      return { notes: found.map(({ key, bytes }) => ({ key, content: bytes })) };
    },
    async findReferences({ hashes }) {
      const found = await keyRecords().findCacheKeys(checkedHashes(hashes));
      return { references: found.map(({ blob, namespace, key }) => ({ hash: blob, namespace, key })) };
    },
  };
}

export function keyRecordCalls(keyRecords: () => KeyRecordCalls) {
  return {
    async readNotes({ keys }: ReadNotesRequest) {
      const found = await keyRecords().readNotes(checkedHashes(keys));
      return { contents: found.map((record) => record ?? noRecord) };
    },
    async mergeNotes(request: MergeNotesRequest) {
      const keys = checkedHashes(request.notes.map(({ key }) => key));
      await keyRecords().mergeNotes(request.notes.map(({ content }, index) => ({ key: keys[index]!, bytes: content })));
      return {};
    },
  };
}

type TakeDeps = Pick<AgentDeps, 'take' | 'clock'>;

/** Only `TakeBlob`, which carries a cache's values to their replicas, for a worker. */
export function agentWrites(deps: TakeDeps): RpcService {
  return {
    descriptor: AgentService,
    register: (router) => void router.rpc(AgentService.method.takeBlob, takeBlobMethod(deps)),
  };
}

function takeBlobMethod(deps: TakeDeps): ServiceImpl<typeof AgentService>['takeBlob'] {
  return async function* (requests, { signal }) {
    const taking = takeBlob(deps, requests[Symbol.asyncIterator](), signal);
    for await (const done of untilDone(taking, deps.clock)) if (!done) yield {};
    const { digest, existed } = await taking;
    yield { digest: toDigestMessage(digest), existed };
  };
}

async function takeBlob(
  { take }: TakeDeps,
  requests: AsyncIterator<TakeBlobRequest>,
  signal: AbortSignal,
): Promise<WriteResult> {
  const next = async () => {
    const { done, value } = await requests.next();
    if (done) throw new CairnError('invalid_argument', 'the stream ended before the end of the blob');
    return value;
  };
  const first = await next();
  async function* pieces() {
    for (let request = first; ; request = await next()) {
      yield request.data;
      if (request.last) return;
    }
  }
  const { expectedHash, expectedSize, asPart, asChunk, asValue, asFrames } = first;
  const hash = expectedHash.length === 0 ? undefined : toHash(expectedHash);
  const expect = hash && (expectedSize === undefined ? { hash } : toDigest(hash, expectedSize));
  return take(pieces(), {
    expect,
    collectable: asChunk ? 'chunk' : asPart || undefined,
    isValue: asValue || undefined,
    isFrames: asFrames || undefined,
    signal,
  });
}

function checkedHashes(hashes: readonly Uint8Array[]): BlobHash[] {
  refuseTooMany(hashes.length, protocolLimits.batchItemsCountMax, 'hashes');
  return hashes.map(toHash);
}
