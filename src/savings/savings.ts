// The entry point of compression at rest and chunk sharing on one server. It owns the background tasks, hurries them
// for `cairn gc`, and splits and splices blobs for build tools. docs/internals/savings.md has the design.

import { unlessCanceled, yieldTurn } from '../base/async/interruptible.js';
import type { Clock } from '../base/clock.js';
import type { BlobHash, Digest } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import { blobPieces } from '../base/store/blob-pieces.js';
import type { BlobStore, Durability, WriteOptions, WriteResult } from '../base/store/blob-store.js';
import type { TaskRunner } from '../base/tasks/task-runner.js';
import type { Chunking } from '../format/chunk/chunking.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import { ManifestReader } from '../format/chunk/manifest-reader.js';
import type { KvStore } from '../meta/kv.js';
import { ChunkedBlob } from '../store/cas/encoding/chunked-blob.js';
import type { Pause } from '../store/cas/encoding/encodable-store.js';
import type { StoreChunked } from '../store/copy/copy-target.js';
import type { RetainingStore } from '../store/gc/retaining-store.js';
import type { StoreTrust } from '../store/trust/store-trust.js';
import { type AdoptOptions, adoptChunks } from './adopt-chunks.js';
import { confirmClaim, refuseMissing } from './check-chunked.js';
import { ChunkClaims } from './chunk-claims.js';
import { ChunkSharing } from './chunk-sharing.js';
import { ClaimTracker } from './claim-tracker.js';
import { EditedBlobs } from './edited-blobs.js';
import {
  allTakeChunked,
  type NodeSavings,
  type SavingStep,
  type SavingsBackend,
  type ShareOptions,
  type StepOptions,
  type StepResult,
} from './savings-backend.js';
import { type Conversion, SpaceSaver, type SpaceSaverDeps } from './space-saver.js';
import { Splits } from './splits.js';

/** A running server stores a copied blob with more chunks whole. This bounds the list of their sizes, at 32 MiB. */
const copiedChunksCountMax = 2 ** 22;
/** Chunk claims in the metadata. Beyond this number, large blobs are only compressed. */
const chunkClaimsCountMax = 1_000_000;

export interface SavingsSettings {
  readonly compressionAtRest: boolean;
  readonly chunkSharing: boolean;
  readonly coldAfterSeconds: number;
  readonly chunking: Chunking;
  readonly durability: Durability;
  readonly nodeId: string;
  /** Undefined unless the server is a cache. */
  readonly cache?: unknown;
}

export interface SavingsDeps extends Pick<SpaceSaverDeps, 'space' | 'onSaved'> {
  readonly config: SavingsSettings;
  readonly backend: SavingsBackend;
  /** The bottom of the store stack, its delete guard, and its top. */
  readonly blobs: BlobStore;
  readonly retaining: RetainingStore;
  readonly store: BlobStore;
  readonly kv: KvStore;
  readonly clock: Clock;
  readonly tasks: TaskRunner;
  /** Why the store must not get compressed or chunked records now, such as maintenance. */
  obstacle(): Promise<string | undefined>;
  readonly trust: Pick<StoreTrust, 'state'>;
}

export class Savings implements NodeSavings {
  readonly claims: ChunkClaims;
  readonly tracker: ClaimTracker;
  readonly edits: EditedBlobs;
  readonly #sharing: ChunkSharing;
  readonly #saver: SpaceSaver;
  readonly #splits: Splits;

  constructor(private readonly deps: SavingsDeps) {
    const { config, retaining } = deps;
    const claims = new ChunkClaims({ ...deps, retention: retaining });
    this.claims = claims;
    this.tracker = new ClaimTracker({
      ...deps,
      claims,
      evict: config.cache ? (hash) => this.#evict(hash) : undefined,
    });
    this.#sharing = new ChunkSharing({
      ...deps,
      store: retaining,
      claims,
      chunking: config.chunking,
      onUnused: (blob) => this.tracker.scheduleRelease(blob),
    });
    this.#saver = new SpaceSaver({
      ...deps,
      sharing: this.#sharing,
      isCache: config.cache !== undefined,
      coldAfterSeconds: config.coldAfterSeconds,
      isEnabled: (conversion) => (conversion === 'share' ? config.chunkSharing : config.compressionAtRest),
      obstacleTo: (conversion) => this.#obstacleTo(conversion),
    });
    const { task } = this.#saver;
    const find = async (hash: BlobHash) => (await claims.of(hash))[0]?.manifest;
    const convert = async (hash: BlobHash) => {
      if (!task.isClosed && (await this.#mayShare())) await this.#tryToShare(hash, { signal: task.signal });
    };
    this.#splits = new Splits({ clock: deps.clock, find, convert, onFailed: (error) => task.warn(error) });
    this.edits = new EditedBlobs({
      ...deps,
      self: this,
      find,
      mayShare: () => this.#mayShare(),
      convert: (hash, options) => this.#shareEverywhere(hash, options),
    });
  }

  start(): void {
    this.tracker.start();
    this.#saver.start();
  }

  /** The average chunk size of the FastCDC parameters with which the server cuts blobs. */
  get averageChunkBytes(): number {
    return this.#sharing.averageBytes;
  }

  async #evict(hash: BlobHash): Promise<boolean> {
    try {
      return (await this.deps.retaining.delete([hash]))[0]!;
    } catch (error) {
      if (errorCode(error) === 'failed_precondition') return false;
      throw error;
    }
  }

  async #obstacleTo(conversion: Conversion): Promise<string | undefined> {
    const { backend, config, obstacle, trust } = this.deps;
    // A conversion removes the file that a lost record may refer to.
    if (trust.state === 'log-lost') return 'conversions are suspended until the loss in the log is accepted';
    const general = (await obstacle()) ?? backend.obstacle?.();
    if (general !== undefined || conversion === 'compress') return general;
    if (trust.state !== 'trusted') return 'chunk sharing is suspended until the metadata is trusted';
    const replicas = backend.replicas();
    if (replicas !== undefined && replicas.required === undefined) return 'chunk sharing waits for a missing replica';
    // A node can sync its own chunks before it gives up its plain copy, but not those on other nodes.
    if (replicas !== undefined && config.durability === 'memory' && replicas.others.length >= replicas.required!) {
      return 'with `--durability memory`, chunk sharing needs every node to be a replica of every blob';
    }
    const isFull = this.claims.count >= chunkClaimsCountMax;
    return isFull ? `the metadata has its limit of ${chunkClaimsCountMax} chunk claims` : undefined;
  }

  async #mayShare(): Promise<boolean> {
    return this.deps.config.chunkSharing && (await this.#obstacleTo('share')) === undefined;
  }

  runStep(step: SavingStep, { forgetPaths, signal }: StepOptions): Promise<StepResult> {
    return this.whileHurried(signal, async (pause) => {
      if (step === 'check-claims') await this.tracker.checkAll(pause);
      if (step === 'release-claims') await this.tracker.releasePending();
      // Sharing may have brought back chunks that other blobs lacked.
      if (step === 'compress') await this.tracker.recheckDamaged(pause);
      const converts = step === 'share' || step === 'compress';
      const pass = converts
        ? await this.#saver.run(step, { idleSecondsMin: 0, isThorough: true, forgetPaths, pause })
        : undefined;
      const { store } = this.deps.backend;
      const obstacles = pass?.obstacle === undefined ? [] : [pass.obstacle];
      if (step === 'compress' && store.logCompression) {
        await unlessCanceled(store.reclaim(true), signal);
        obstacles.push(...(await store.logCompression.obstacles()));
      }
      return { ...store.space, keptPathBytes: pass?.keptPathBytes ?? 0, obstacle: obstacles.join('; ') || undefined };
    });
  }

  /** Runs work for which a caller waits. Meanwhile the background tasks, which it may have to wait for, do not rest. */
  async whileHurried<T>(signal: AbortSignal | undefined, work: (pause: Pause) => Promise<T>): Promise<T> {
    const { untilVerified } = this.deps.backend;
    if (untilVerified !== undefined) await unlessCanceled(untilVerified(), signal);
    const pause = this.#saver.task.pacer('now', signal);
    return this.#saver.task.hurry(() => this.tracker.hurry(() => work(pause)));
  }

  async shareBlob(hash: BlobHash, { lengths, relative, signal }: ShareOptions) {
    const { backend, config, space } = this.deps;
    const blob = backend.store.findStored(hash);
    const isWhole = lengths !== undefined && lengths.reduce((sum, length) => sum + length, 0) === blob?.size;
    const chosen = isWhole && this.#sharing.accepts(lengths) ? lengths : undefined;
    const needsNoRetry = { isDeferred: false };
    if (!config.chunkSharing || blob === undefined || (!chosen && !this.#sharing.isCandidate(blob)))
      return needsNoRetry;
    const [claim] = relative === undefined ? [] : await this.claims.of(relative.hash);
    if (relative !== undefined && claim === undefined) return needsNoRetry;
    const newBytes = blob.size - (relative?.sharedBytes ?? 0);
    if (!(await this.#mayShare()) || newBytes > (await space()).workingBytes) return { isDeferred: true };
    // A background pass may be converting the blob at its slow pace.
    await this.#saver.task.hurry(() => this.claims.whileLocked(hash, async () => {}));
    const edit = relative && claim && { manifest: claim.manifest, copies: relative.copies };
    await this.#sharing.convert(hash, chosen, this.#saver.task.pacer('now', signal), edit);
    return needsNoRetry;
  }

  /** Asks every replica of the blob to store it as chunks. Waits for all of them, also if one fails. */
  async #shareEverywhere(hash: BlobHash, options: ShareOptions): ReturnType<NodeSavings['shareBlob']> {
    const { backend, config } = this.deps;
    const replicas = backend.replicas();
    const holders = replicas?.holdersOf(hash) ?? [config.nodeId];
    const others = replicas?.others.filter(({ nodeId, isOnline }) => isOnline && holders.includes(nodeId)) ?? [];
    const nodes: NodeSavings[] = holders.includes(config.nodeId) ? [this, ...others] : others;
    const sharing = nodes.map((node) => node.shareBlob(hash, options));
    await Promise.allSettled(sharing);
    const results = await Promise.all(sharing);
    return { isDeferred: nodes.length < holders.length || results.some(({ isDeferred }) => isDeferred) };
  }

  /** Like `#shareEverywhere`, but an obstacle or a failure only leaves the blob to the background pass. */
  async #tryToShare(hash: BlobHash, options: ShareOptions): Promise<void> {
    await this.#shareEverywhere(hash, options).catch(
      (error) => options.signal?.aborted || this.#saver.task.warn(error),
    );
  }

  /** Makes a stored blob share existing chunks of these sizes, if it can. */
  async shareChunks(hash: BlobHash, lengths: readonly number[], signal?: AbortSignal): Promise<void> {
    if (this.#sharing.accepts(lengths) && (await this.#mayShare())) await this.#tryToShare(hash, { lengths, signal });
  }

  /** See `Splits.split`. */
  split(digest: Digest): Promise<Manifest | undefined> {
    return this.#splits.split(digest);
  }

  /**
   * Like `BlobStore.write`, for a blob that consists of existing chunks of these sizes. The blob shares those
   * chunks if it can. With replicas, it is written whole first, and converted before the call returns. The source must
   * not reuse its pieces.
   */
  async splice(
    pieces: AsyncIterable<Uint8Array>,
    lengths: readonly number[],
    options: Pick<WriteOptions, 'expect' | 'size' | 'signal' | 'collectable' | 'quota' | 'copiesMin'>,
  ): Promise<WriteResult> {
    const { backend, store, config } = this.deps;
    const { expect, signal, collectable } = options;
    const isShared = this.#sharing.accepts(lengths) && (await this.#mayShare());
    if (isShared && backend.replicas() === undefined) {
      const write = async (pieces: AsyncIterable<Uint8Array>) => {
        const pause = this.#saver.task.pacer('now', signal);
        const created = await this.#sharing.create(pieces, lengths, pause, { expect, collectable });
        return { ...created, durability: config.durability };
      };
      return store.write(pieces, { ...options, asChunks: { newBytes: undefined, write } });
    }
    const written = await store.write(pieces, options);
    if (isShared) await this.#tryToShare(written.digest.hash, { lengths, signal });
    return written;
  }

  /** The stored forms in which a restore or a move may write blobs now. */
  async acceptedForms(): Promise<{ readonly frames: boolean; readonly chunks: boolean }> {
    const { config, backend, obstacle } = this.deps;
    const frames = config.compressionAtRest && ((await obstacle()) ?? backend.obstacle?.()) === undefined;
    return { frames, chunks: await this.#mayShare() };
  }

  /** For a restore or a move: stores a blob in the whole deployment. Unless its manifest is trusted, this is a splice. */
  readonly storeChunked = async (
    ...[digest, manifest, options, isTrusted]: [...Parameters<StoreChunked>, boolean?]
  ) => {
    const { backend, store } = this.deps;
    const { chunks } = backend;
    const lengths: number[] = [];
    if (manifest.chunkCount <= copiedChunksCountMax) {
      for await (const chunk of new ManifestReader(chunks, manifest).chunksFrom(0)) lengths.push(chunk.digest.size);
    }
    // A replica that got the blob after the others would miss the conversion.
    const copiesMin = backend.replicas()?.required;
    const read = () => blobPieces(new ChunkedBlob({ digest, manifest, chunks }));
    if (isTrusted && allTakeChunked(backend) && this.#sharing.accepts(lengths) && (await this.#mayShare())) {
      const write = async () => {
        await refuseMissing({ backend, blobs: this.deps.blobs }, manifest, () => yieldTurn(options.signal));
        return this.edits.storeRecords({ digest, collectable: options.collectable }, manifest);
      };
      await store.write(read(), { ...options, expect: digest, asChunks: { newBytes: undefined, write } });
      return;
    }
    try {
      await this.splice(read(), lengths, { ...options, expect: digest, copiesMin });
    } catch (error) {
      if (copiesMin === undefined || !['replication_failed', 'too_few_replicas', 'no_node'].includes(errorCode(error)))
        throw error;
      // A replica has just failed. A quorum is enough for a whole blob.
      await store.write(read(), { ...options, expect: digest });
    }
  };

  /** For a backfill: stores this node's replica. No obstacle to conversions applies, since no other copy is given up. */
  readonly storeChunkedReplica: StoreChunked = async (...blob) => void (await this.#adopt(...blob));

  async takeChunked(...[digest, manifest, options]: Parameters<NodeSavings['takeChunked']>) {
    const replicas = this.deps.backend.replicas();
    const adopt = () => this.#adopt(digest, manifest, { ...options, isVerified: true });
    if (replicas === undefined) return { existed: !(await adopt()) };
    await confirmClaim({ ...this.deps, claims: this.claims }, digest.hash);
    return { existed: !(await replicas.admit(digest.hash, adopt)) };
  }

  #adopt(digest: Digest, manifest: Manifest, options: AdoptOptions): Promise<boolean> {
    const deps = { backend: this.deps.backend, claims: this.claims, store: this.deps.retaining };
    return adoptChunks(deps, digest, manifest, { ...options, creates: true }).finally(() =>
      this.tracker.scheduleRelease(digest.hash),
    );
  }

  async close(): Promise<void> {
    await Promise.all([this.tracker.close(), this.#saver.close(), this.#splits.settled(), this.edits.close()]);
  }
}
