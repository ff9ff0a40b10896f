// cairn.v1.RetentionService: holds, leases, pins, cache keys, garbage collection and usage.

import type { ServiceImpl } from '@connectrpc/connect';
import { type BlobHash, hashesEqual, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { readHoldIdBytes } from '../../../base/held-content.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { formatRootLabel, type RootLabel } from '../../../base/names/root-label.js';
import type { KeyRecord, ListedKeyRecord } from '../../../base/store/key-record-store.js';
import type { CollectAndSaveOptions, CollectedAndSaved, SpaceReport } from '../../../collect/collect-and-save.js';
import { standaloneChoices } from '../../../collect/standalone-blobs.js';
import {
  MeasureNamesResponse_Name_Kind as Kind,
  type RetentionService,
} from '../../../gen/cairn/v1/retention_service_pb.js';
import type { Namespaces } from '../../../names/cache-key/namespaces.js';
import type { UnclassifiedBlobs } from '../../../names/cache-key/unclassified-blobs.js';
import type { Pins } from '../../../names/pin/pins.js';
import type { Collected } from '../../../store/gc/collector.js';
import type { NameUsage, ReferrersOptions, UsageMeter } from '../../../store/gc/usage.js';
import { allows, allowsAnywhere, namespacesOf } from '../../auth/grants.js';
import { authorize } from '../../auth/principal.js';
import { authorizeBlobs, type PublicBlobDeps } from '../../auth/public-blobs.js';
import { forSessions } from '../../auth/upload-access.js';
import type { ReadHoldCalls } from '../../trees/read-holds.js';
import type { TreeCheckDeps } from '../../trees/refuse-incomplete.js';
import { findMissing, type KeptUntil, LeaseEnd, type MissingDigestsDeps } from '../blobs/missing-digests.js';
import { principalOf, protectionOf } from '../call/call-state.js';
import { untilDone } from '../call/until-done.js';
import { type HoldBlobsDeps, holdBlobs } from './hold-blobs.js';
import { type NamespaceCallsDeps, namespaceCalls } from './namespace-calls.js';
import { pinCalls } from './pin-calls.js';

/** The references of one blob in a response. */
const referencesCountMax = 10_000;

export interface RetentionDeps extends Pick<HoldBlobsDeps, 'beginHold'>, Pick<NamespaceCallsDeps, 'cacheKeys'> {
  readonly pins: Pins;
  readonly readHolds: ReadHoldCalls;
  /** Lists key records in key order, starting after `after`. An empty result marks the end. */
  listNotes(after: BlobHash | undefined, limit: number): Promise<readonly ListedKeyRecord[]>;
  writeNotes(keyRecords: readonly KeyRecord[]): Promise<void>;
  /** Throws while the metadata may be missing GC roots. */
  checkMetadata(): Promise<void>;
  /** Yields the fingerprints of the listings that a backup reads. */
  fingerprints(signal: AbortSignal): AsyncIterator<string>;
  /** Stays the same only while those listings do. Undefined if the server cannot track changes. */
  changeToken(): Promise<string | undefined>;
  readonly usage: Pick<UsageMeter, 'measure' | 'referrers'>;
  readonly keys: Pick<Namespaces, 'scan' | 'forEachNeeded'>;
  collect(options: CollectAndSaveOptions): Promise<CollectedAndSaved>;
  readonly unclassified: Pick<UnclassifiedBlobs, 'allowEviction'>;
  /** Describes what references the blob; undefined if nothing does. */
  referrersOf(blob: BlobHash): Promise<RootLabel | undefined>;
}

export interface RetentionServiceDeps
  extends RetentionDeps,
    HoldBlobsDeps,
    TreeCheckDeps,
    MissingDigestsDeps,
    PublicBlobDeps {
  readonly clock: NamespaceCallsDeps['clock'];
  /** See `BlobDeps`. */
  readonly keptUntil?: KeptUntil | undefined;
}

export function retentionService(deps: RetentionServiceDeps): ServiceImpl<typeof RetentionService> {
  const { usage, store, clock } = deps;
  return {
    async *holdParts({ all }, { signal, values }) {
      // A hold on all blobs blocks garbage collection entirely.
      if (all) authorize(principalOf({ values }), 'admin');
      yield* holdBlobs(deps, signal, all);
    },
    async holdContent({ holdId, content }, context) {
      if (holdId.length !== readHoldIdBytes)
        throw new CairnError('invalid_argument', `hold_id must have ${readHoldIdBytes} bytes`);
      const principal = principalOf(context);
      const id = `${Buffer.from(holdId).toString('hex')} ${principal.name}`;
      if (content.case === undefined) await deps.readHolds.end(id);
      else {
        // The copy does not keep the request in memory.
        const hash = toHash(new Uint8Array(content.value));
        await authorizeBlobs(deps, principal, [hash], content.case);
        await deps.readHolds.take(id, { kind: content.case, hash }, !allowsAnywhere(principal, 'cache'));
      }
      return {};
    },
    extendLease: (request, context) =>
      findMissing(deps, { ...request, protection: protectionOf(context) }, context.signal),
    async *collectParts(request, { signal }) {
      const { trustMetadata, acceptLoss, evictUnclassified, saveSpace, forgetPaths, erase } = request;
      const deleteStandalone = standaloneChoices.find((choice) => erase && choice === request.deleteStandalone);
      if (deleteStandalone === undefined && request.deleteStandalone !== '') {
        throw new CairnError(
          'invalid_argument',
          `delete_standalone needs erase, and one of ${standaloneChoices.join(', ')}`,
        );
      }
      if (evictUnclassified) await deps.unclassified.allowEviction();
      let latest: Collected = { blobs: 0, bytes: 0 };
      const onProgress = (collected: Collected) => {
        latest = collected;
      };
      const collecting = deps.collect({
        trustMetadata,
        acceptLoss,
        saveSpace,
        forgetPaths,
        erase,
        deleteStandalone,
        signal,
        onProgress,
      });
      const counts = ({ blobs, bytes }: Collected) => ({ blobCount: BigInt(blobs), blobBytes: BigInt(bytes) });
      for await (const done of untilDone(collecting, clock)) if (!done) yield counts(latest);
      const { space, erased = false, remains = [], ...collected } = await collecting;
      yield {
        ...counts(collected),
        done: true,
        erased,
        remains: [...remains],
        standaloneChecked: erased,
        ...(space && { space: spaceMessage(space) }),
      };
    },
    async explainBlob(request, context) {
      const hash = toHash(request.hash);
      await authorizeBlobs(deps, principalOf(context), [hash]);
      const end = new LeaseEnd(deps.keptUntil);
      const finding = store.stat([hash], { intent: 'keep', protection: protectionOf(context) });
      const [[kept], handle] = await Promise.all([finding, store.open(hash, { isInspection: true })]);
      await handle?.close();
      if (kept?.isUnleased) end.onUnleased();
      const within = namespacesOf(principalOf(context), 'read');
      const { signal } = context;
      const root =
        handle &&
        (within ? (await usage.referrers(hash, { within, signal, countMax: 1 }))[0] : await deps.referrersOf(hash));
      const references = request.all ? await allReferences(deps, hash, root, { within, signal }) : undefined;
      return {
        present: handle !== undefined,
        kept: kept !== undefined,
        neededBy: root ? formatRootLabel(root) : '',
        root,
        keptUntilMs: end.milliseconds,
        ...(references && { references }),
      };
    },
    async *measureNames(_request, context) {
      const measuring = usage.measure(context.signal, { within: namespacesOf(principalOf(context), 'read') });
      for await (const isDone of untilDone(measuring, clock)) if (!isDone) yield {};
      const { names: all, totalBytes } = await measuring;
      const rights = forSessions(principalOf(context));
      const names = all.filter(({ kind, name }) => kind !== 'upload' || allows(rights, 'read', name));
      for (let at = 0; at < names.length; at += protocolLimits.listPageCountDefault) {
        yield { names: names.slice(at, at + protocolLimits.listPageCountDefault).map(nameMessage) };
      }
      yield { totalBytes: BigInt(totalBytes) };
    },
    ...pinCalls(deps),
    ...namespaceCalls(deps),
    async writeNotes({ notes: keyRecords }) {
      if (keyRecords.length > protocolLimits.keyRecordsInResponseCountMax) {
        throw new CairnError(
          'invalid_argument',
          `a request must not have more than ${protocolLimits.keyRecordsInResponseCountMax} key records`,
        );
      }
      await deps.writeNotes(keyRecords.map(({ key, value }) => ({ key: toHash(key), bytes: value })));
      return {};
    },
    async checkMetadata() {
      await deps.checkMetadata();
      return {};
    },
    getChangeToken: async () => ({ token: (await deps.changeToken()) ?? '' }),
    async *getFingerprints(_request, { signal }) {
      const fingerprints = deps.fingerprints(signal);
      for (;;) {
        const computing = fingerprints.next();
        for await (const isDone of untilDone(computing, clock)) if (!isDone) yield {};
        const next = await computing;
        if (next.done) return;
        yield { fingerprint: next.value };
      }
    },
    async listNotes({ after }) {
      const start = after.length === 0 ? undefined : toHash(after);
      const found = await deps.listNotes(start, protocolLimits.keyRecordsInResponseCountMax);
      // A damaged record is sent with an empty value, which the client skips.
      return { notes: found.map(({ key, bytes = new Uint8Array(0) }) => ({ key, value: bytes })) };
    },
  };
}

/** `known` may be a root that has no name, such as a chunked blob, which the walk does not find. */
async function allReferences(
  { usage, keys }: RetentionDeps,
  blob: BlobHash,
  known: RootLabel | undefined,
  { within, signal }: Pick<ReferrersOptions, 'within' | 'signal'>,
) {
  const countMax = referencesCountMax + 1;
  const named = await usage.referrers(blob, { within, signal, countMax });
  const found = new Set([...named, ...(known ? [known] : [])].map(formatRootLabel));
  if (within === undefined) {
    await keys.forEachNeeded(keys.scan({ signal }), (needed, { namespace, key }) => {
      if (found.size < countMax && hashesEqual(needed, blob))
        found.add(formatRootLabel({ kind: 'reference', name: namespace, item: key }));
    });
  }
  return { neededBy: [...found].slice(0, referencesCountMax), hasMore: found.size > referencesCountMax };
}

function spaceMessage(report: SpaceReport) {
  const { savedBytes, freedBytes, logicalBytes, storedBytes, keptPathBytes, obstacles, nodeCount } = report;
  return {
    savedBytes: BigInt(savedBytes),
    logicalBytes: BigInt(logicalBytes),
    storedBytes: BigInt(storedBytes),
    keptPathBytes: BigInt(keptPathBytes),
    obstacles: [...obstacles],
    nodeCount,
    ...(freedBytes !== undefined && { freedBytes: BigInt(freedBytes) }),
  };
}

const kinds = {
  file: Kind.FILE,
  tree: Kind.TREE,
  pin: Kind.PIN,
  blocks: Kind.BLOCKS,
  stream: Kind.STREAM,
  lfs: Kind.LFS,
  upload: Kind.FILE,
};

function nameMessage({ kind, name, bytes, aloneBytes }: NameUsage) {
  return {
    kind: kinds[kind],
    isUpload: kind === 'upload',
    name,
    blobBytes: BigInt(bytes),
    aloneBytes: BigInt(aloneBytes),
  };
}
