// cairn.v1.RetentionService: what is kept, and why.

import type { ServiceImpl } from '@connectrpc/connect';
import { type BlobHash, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { ListedNote, Note } from '../../../base/key-record-store.js';
import { limits } from '../../../base/limits.js';
import {
  MeasureNamesResponse_Name_Kind as Kind,
  type RetentionService,
} from '../../../gen/cairn/v1/retention_service_pb.js';
import type { Pins } from '../../../names/pin/pins.js';
import type { UnclassifiedBlobs } from '../../../names/reference/unclassified-blobs.js';
import type { Collected, Collector } from '../../../store/gc/collector.js';
import type { NameUsage, UsageMeter } from '../../../store/gc/usage.js';
import { authorize } from '../../auth/principal.js';
import type { TreeCheckParts } from '../../trees/refuse-incomplete.js';
import { findMissing, type MissingDigestsParts } from '../blobs/missing-digests.js';
import { principalKey } from '../call/call-state.js';
import { untilDone } from '../call/until-done.js';
import { type HoldPartsParts, holdParts } from './hold-blobs.js';
import { pinCalls } from './pin-calls.js';

export interface RetentionParts extends Pick<HoldPartsParts, 'beginHold'> {
  readonly pins: Pins;
  /** What is noted beside the blobs, in order of keys, from behind `after`; none mean the end. */
  listNotes(after: BlobHash | undefined, limit: number): Promise<readonly ListedNote[]>;
  writeNotes(notes: readonly Note[]): Promise<void>;
  /** Fails while the metadata may lack roots. */
  checkMetadata(): Promise<void>;
  readonly usage: Pick<UsageMeter, 'measure'>;
  readonly collector: Pick<Collector, 'collectAll'>;
  readonly unclassified: Pick<UnclassifiedBlobs, 'allowEviction'>;
  /** In words; undefined for a blob that nothing needs. */
  whatNeeds(blob: BlobHash): Promise<string | undefined>;
}

export interface RetentionServiceParts extends RetentionParts, HoldPartsParts, TreeCheckParts, MissingDigestsParts {
  /** See `RpcParts`. */
  readonly keptUntil?: (() => number) | undefined;
}

export function retentionService(parts: RetentionServiceParts): ServiceImpl<typeof RetentionService> {
  const { collector, usage, store, clock } = parts;
  return {
    async *holdParts({ all }, { signal, values }) {
      // As long as somebody holds all parts, nothing is collected.
      if (all) authorize(values.get(principalKey), 'admin');
      yield* holdParts(parts, signal, all);
    },
    extendLease: (request, { signal }) => findMissing(parts, request, signal),
    async *collectParts({ trustMetadata, evictUnclassified }, { signal }) {
      if (evictUnclassified) await parts.unclassified.allowEviction();
      let latest: Collected = { blobs: 0, bytes: 0 };
      const onProgress = (collected: Collected) => {
        latest = collected;
      };
      const collecting = collector.collectAll({ trustMetadata, signal, onProgress }).then(onProgress);
      for await (const done of untilDone(collecting, clock)) {
        yield { blobCount: BigInt(latest.blobs), blobBytes: BigInt(latest.bytes), done };
      }
    },
    async explainBlob(request) {
      const hash = toHash(request.hash);
      const keptUntilMs = BigInt(parts.keptUntil?.() ?? 0);
      const [[kept], handle] = await Promise.all([store.stat([hash], { kept: true }), store.open(hash)]);
      await handle?.close();
      const neededBy = handle && (await parts.whatNeeds(hash));
      return { present: handle !== undefined, kept: kept !== undefined, neededBy: neededBy ?? '', keptUntilMs };
    },
    async *measureNames(_request, { signal }) {
      const measuring = usage.measure(signal);
      for await (const isDone of untilDone(measuring, clock)) if (!isDone) yield {};
      const { names, totalBytes } = await measuring;
      for (let at = 0; at < names.length; at += limits.listPageCountDefault) {
        yield { names: names.slice(at, at + limits.listPageCountDefault).map(nameMessage) };
      }
      yield { totalBytes: BigInt(totalBytes) };
    },
    ...pinCalls(parts),
    async writeNotes({ notes }) {
      if (notes.length > limits.notesInAnswerCountMax) {
        throw new CairnError('invalid_argument', `a request has at most ${limits.notesInAnswerCountMax} notes`);
      }
      await parts.writeNotes(notes.map(({ key, value }) => ({ key: toHash(key), bytes: value })));
      return {};
    },
    async checkMetadata() {
      await parts.checkMetadata();
      return {};
    },
    async listNotes({ after }) {
      const behind = after.length === 0 ? undefined : toHash(after);
      const found = await parts.listNotes(behind, limits.notesInAnswerCountMax);
      // A damaged one says nothing any more, and its empty value is passed over.
      return { notes: found.map(({ key, bytes = new Uint8Array(0) }) => ({ key, value: bytes })) };
    },
  };
}

const kinds = {
  file: Kind.FILE,
  tree: Kind.TREE,
  pin: Kind.PIN,
  blocks: Kind.BLOCKS,
  stream: Kind.STREAM,
  lfs: Kind.LFS,
};

function nameMessage({ kind, name, bytes, aloneBytes }: NameUsage) {
  return { kind: kinds[kind], name, blobBytes: BigInt(bytes), aloneBytes: BigInt(aloneBytes) };
}
