// Stores an edited blob as the chunks that it shares with its base, without a plain copy. This is the main thread's half:
// it stores the chunks like those of a file, and then gives each replica a claim and the blob's record. A task then converts
// what is still whole: the base, or an edit that met an obstacle. `write-edited.ts` has the half that verifies the bytes.

import type { Clock } from '../base/clock.js';
import { type BlobHash, hashKey } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import type { BlobStore, Durability, WriteResult } from '../base/store/blob-store.js';
import type { Task } from '../base/tasks/task.js';
import type { TaskRunner } from '../base/tasks/task-runner.js';
import type { Manifest } from '../format/chunk/manifest-builder.js';
import type { Retention } from '../store/gc/retaining-store.js';
import { PendingBlob } from './pending-blob.js';
import {
  allTakeChunked,
  type CopiedRange,
  type NodeSavings,
  type SavingsBackend,
  type ShareOptions,
} from './savings-backend.js';
import type { BlobEdit, BlobEdits, BlobSink } from './write-edited.js';

/** Blobs that wait for their conversion. Further ones wait until they are cold. */
const pendingConversionsCountMax = 65_536;
/** The shortest pause after an obstacle or a failure. The failures must outlast the time in which a dead node counts as online. */
const editConversionRetryMilliseconds = 5000;
/** Later pauses are this fraction of the time that the blob has waited. */
const editConversionPauseFraction = 0.1;
const editConversionWaitMillisecondsMax = 24 * 3_600_000;
const editConversionFailuresCountMax = 12;

interface PendingConversion {
  readonly hash: BlobHash;
  relative: ShareOptions['relative'];
  /** Monotonic times. */
  readonly since: number;
  dueAt: number;
  failuresCount: number;
}

export interface EditedBlobsDeps {
  readonly config: {
    readonly nodeId: string;
    readonly durability: Durability;
    readonly chunkSharing: boolean;
  };
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly tasks: TaskRunner;
  readonly backend: Pick<SavingsBackend, 'replicas' | 'store' | 'trustsCopies'>;
  /** The top of the store stack. */
  readonly store: BlobStore;
  readonly retaining: Retention;
  readonly self: NodeSavings;
  mayShare(): Promise<boolean>;
  find(hash: BlobHash): Promise<Manifest | undefined>;
  /** Converts the blob on all its replicas. */
  readonly convert: NodeSavings['shareBlob'];
}

export class EditedBlobs implements BlobEdits {
  readonly #task: Task;
  /** By `hashKey`. */
  readonly #pending = new Map<string, PendingConversion>();

  constructor(private readonly deps: EditedBlobsDeps) {
    this.#task = deps.tasks.add({
      name: 'edit-conversion',
      retryMilliseconds: editConversionRetryMilliseconds,
      backlog: () => this.#pending.size,
      run: () => this.#convertPending(),
    });
  }

  async manifestOf(hash: BlobHash): Promise<Manifest | undefined> {
    const { backend, find } = this.deps;
    const isElsewhere = backend.replicas() !== undefined && backend.store.findStored(hash) === undefined;
    return isElsewhere ? find(hash) : backend.store.manifestOf(hash);
  }

  async beginBlob(edit: BlobEdit): Promise<BlobSink | undefined> {
    const { backend, config, store, retaining, mayShare } = this.deps;
    if (!config.chunkSharing) return undefined;
    // A base whose path is known is never converted, so the blob would have no chunks to share.
    if (edit.wholeBase !== undefined && backend.store.findStored(edit.wholeBase)?.isPathKnown) return undefined;
    const isReplicated = backend.replicas() !== undefined;
    if (!allTakeChunked(backend)) return undefined;
    if (!(await mayShare())) {
      for (const hash of [edit.wholeBase, edit.digest.hash]) if (hash) this.#convertLater(hash, undefined);
      return undefined;
    }
    // Only a whole write verifies or replaces a copy that exists.
    if ((await store.stat([edit.digest.hash]))[0] !== undefined) return undefined;
    const copies = backend.trustsCopies ? 'read' : 'verify';
    const deps = { store, retention: retaining, copiesMin: edit.copiesMin, copies } as const;
    return new PendingBlob(deps, async (manifest, ranges: readonly CopiedRange[]) => {
      const written = await this.storeRecords(edit, manifest);
      if (!isReplicated && backend.replicas() !== undefined) {
        throw new CairnError('unavailable', 'replication began during the upload; try again');
      }
      const { wholeBase, digest, sharedBytes } = edit;
      if (wholeBase !== undefined) this.#convertLater(wholeBase, { hash: digest.hash, sharedBytes, copies: ranges });
      return written;
    });
  }

  /** Gives each replica a claim and the record. The caller must have checked the manifest, and hold its chunks. */
  async storeRecords(
    { digest, collectable, copiesMin }: Pick<BlobEdit, 'digest' | 'collectable' | 'copiesMin'>,
    manifest: Manifest,
  ): Promise<WriteResult> {
    const { backend, config, self } = this.deps;
    const storeOn = async (nodeId: string, signal?: AbortSignal): Promise<WriteResult> => {
      const node = nodeId === config.nodeId ? self : backend.replicas()?.others.find((one) => one.nodeId === nodeId);
      if (node === undefined) throw new CairnError('unavailable', `${nodeId} has left the cluster`);
      const { existed } = await node.takeChunked(digest, manifest, { collectable, signal });
      return { digest, existed, durability: config.durability };
    };
    const replicas = backend.replicas();
    return replicas?.writeEach(digest.hash, { collectable, copiesMin }, storeOn) ?? storeOn(config.nodeId);
  }

  #convertLater(hash: BlobHash, relative: ShareOptions['relative']): void {
    const key = hashKey(hash);
    if (!this.#pending.has(key) && this.#pending.size >= pendingConversionsCountMax) return;
    // Without a relative, there is an obstacle now.
    if (relative === undefined && this.#pending.has(key)) return;
    const delay = relative === undefined ? editConversionRetryMilliseconds : 0;
    const since = this.deps.clock.monotonic();
    this.#pending.set(key, { hash, relative, since, dueAt: since + delay, failuresCount: 0 });
    this.#task.wake(delay);
  }

  async #convertPending(): Promise<void> {
    const { clock, mayShare } = this.deps;
    const task = this.#task;
    let hasObstacle = false;
    for (const [key, pending] of this.#pending) {
      if (task.isClosed) return;
      if (pending.dueAt > clock.monotonic()) continue;
      hasObstacle ||= !(await mayShare());
      const hasEnded = !hasObstacle && (await task.waitFor(this.#convert(pending)));
      const waited = clock.monotonic() - pending.since;
      const pause = Math.max(editConversionRetryMilliseconds, editConversionPauseFraction * waited);
      pending.dueAt = clock.monotonic() + pause;
      // Another edit of the same base may have taken its place.
      if (this.#pending.get(key) !== pending) continue;
      if (hasEnded || waited >= editConversionWaitMillisecondsMax) this.#pending.delete(key);
    }
    let dueAt = Number.POSITIVE_INFINITY;
    for (const pending of this.#pending.values()) dueAt = Math.min(dueAt, pending.dueAt);
    task.wake(Math.max(editConversionRetryMilliseconds, dueAt - clock.monotonic()));
  }

  /** Returns false if the conversion must be tried again. */
  async #convert(pending: PendingConversion): Promise<boolean> {
    const { hash, relative } = pending;
    try {
      return !(await this.deps.convert(hash, { relative, signal: this.#task.signal })).isDeferred;
    } catch (error) {
      if (!this.#task.isClosed) this.#task.warn(error);
      // A chunk of the edit is damaged or gone. The base has the same bytes, so the next attempt writes them again.
      if (relative && ['corrupt', 'conflict'].includes(errorCode(error)))
        pending.relative = { ...relative, copies: [] };
      return ++pending.failuresCount === editConversionFailuresCountMax;
    }
  }

  /** Stops the conversion in flight. The blobs that still wait are left to the background pass. */
  close(): Promise<void> {
    return this.#task.close();
  }
}
