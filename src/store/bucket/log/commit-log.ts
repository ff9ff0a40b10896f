// This node's view of the commit log: the total order, given by metadata revisions, in which all nodes see log objects,
// pending deletes and sessions. Each revision is applied atomically.

import { Listeners } from '../../../base/async/listeners.js';
import { untilTrue } from '../../../base/async/until-true.js';
import { type BlobHash, hashKey, hashLength, toHash } from '../../../base/digest.js';
import { assert, CairnError } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { KeyValue, KvStore, WatchBatch } from '../../../meta/kv.js';
import {
  type Difference,
  decodeDifference,
  decodeNumber,
  decodeObjectRow,
  decodePendingDelete,
  decodeSession,
  headKey,
  noDifference,
  type ObjectRow,
  objectKey,
  parseCommitLogKey,
  type Session,
} from '../format/commit-log-rows.js';
import type { Contents } from '../format/log-object.js';
import { decodeRunRow, type RunRow } from '../format/sorted-run.js';
import { ContentsReader, type ContentsReaderDeps } from './contents-reader.js';
import { type FollowLogDeps, followLog, type LogFollower, readLog } from './follow-log.js';
import { type LoadObjectsDeps, loadObjects } from './load-objects.js';
import type { Applied } from './object-rows.js';
import { type PendingDelete, PendingDeletes } from './pending-deletes.js';

/** Observes the commit of an object that this node wrote. */
export interface CommitObserver {
  readonly contents: Uint8Array;
  onEntry(applied: Applied): void;
  /** Called after the last `onEntry`. */
  onApplied(): void;
}

export interface CommitLogDeps extends ContentsReaderDeps, FollowLogDeps, LoadObjectsDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'watch'>;
  /** Called when another node's delete needs this node's vote, synchronously with blocking its blobs. */
  readonly onPrepared: (pending: PendingDelete) => void;
  /** Called when a session other than a guest's ends. */
  readonly onEnded: (session: string) => void;
  /** Called for each challenge and marker of a `BucketProof`. */
  readonly onProof: () => void;
}

export class CommitLog {
  readonly pendingDeletes = new PendingDeletes();
  readonly #sessions = new Map<string, Session>();
  readonly #runs = new Map<string, RunRow>();
  readonly #observers = new Map<string, CommitObserver>();
  readonly #reader: ContentsReader;
  /** Set when rows are found to point into objects that no longer exist. */
  #hasStaleRows = false;
  readonly #listeners = new Listeners();
  readonly #stopping = new AbortController();
  #applied = 0;
  #rosterRevision = 0;
  #difference = noDifference;
  #checkedSince = 0;
  #endedCount = 0;
  #following: Promise<void> | undefined;
  /** The read of the head key that is in flight, and the next one, which concurrent callers share. */
  #headRead: Promise<unknown> = Promise.resolve();
  #nextHeadRead: Promise<void> | undefined;

  constructor(private readonly deps: CommitLogDeps) {
    this.#reader = new ContentsReader(deps, this.#stopping.signal);
  }

  /** Every change up to this revision has been applied. */
  get applied(): number {
    return this.#applied;
  }

  /** The registered sorted runs. */
  get runs(): RunRow[] {
    return [...this.#runs.values()];
  }

  /** The sessions that serve requests. */
  get ready(): string[] {
    return [...this.#sessions].flatMap(([session, { state }]) => (state === 'ready' ? [session] : []));
  }

  /** The ready sessions that are not guests. */
  get servers(): string[] {
    return this.ready.filter((session) => !this.#sessions.get(session)!.isGuest);
  }

  /** The start of the last complete scrub, in Unix milliseconds; 0 if there was none. */
  get checkedSince(): number {
    return this.#checkedSince;
  }

  /** All live sessions, including this one. */
  get sessions(): string[] {
    return [...this.#sessions.keys()];
  }

  /** Whether the server with this name has a live session. */
  hasSessionOf(name: string): boolean {
    return [...this.#sessions.values()].some(({ node, isGuest }) => node === name && !isGuest);
  }

  isLive(session: string): boolean {
    return this.#sessions.has(session);
  }

  /** Whether this session runs the deployment-wide tasks. The server session with the lowest name does. */
  get isCoordinator(): boolean {
    return this.servers.sort()[0] === this.deps.session;
  }

  /** Each node maintains its own objects. The coordinator also maintains those of ended sessions. */
  maintains(session: string): boolean {
    return session === this.deps.session || (!this.isLive(session) && this.isCoordinator);
  }

  /** How many sessions have ended since this one began. */
  get endedCount(): number {
    return this.#endedCount;
  }

  /** The result of the last comparison of bucket and metadata by any node. */
  get difference(): Difference {
    return this.#difference;
  }

  /** Whether this session has ended. */
  get hasEnded(): boolean {
    return this.#stopping.signal.aborted || !this.isLive(this.deps.session);
  }

  /** Changes whenever another session becomes ready. */
  get rosterRevision(): number {
    return this.#rosterRevision;
  }

  /** Loads the current state. Register the session first, so that other nodes delete no object that it reads. */
  async load(): Promise<void> {
    const { items, revision } = await readLog(this.deps.kv);
    const registered = new Map<string, KeyValue>();
    for (const item of items) {
      const key = parseCommitLogKey(item.key);
      if (key?.kind === 'object') {
        registered.set(key.name, item);
      } else if (key?.kind === 'run') {
        this.#addRun(key.name, item);
      } else if (key?.kind === 'session') {
        this.#sessions.set(key.session, decodeSession(item.value));
      } else if (key?.kind === 'pendingDelete') {
        const { terms, hashes } = decodePendingDelete(item.value);
        this.pendingDeletes.begin({ id: key.id, terms, revision: item.revision }, hashes);
      } else if (key?.kind === 'roster') {
        this.#rosterRevision = item.revision;
      } else if (key?.kind === 'difference') {
        this.#difference = decodeDifference(item.value);
      } else if (key?.kind === 'checked') {
        this.#checkedSince = decodeNumber(item.value);
      }
    }
    await loadObjects(this.deps, registered, (row) => this.#contentsOf(row));
    this.#applied = revision;
  }

  /** Whether this node has applied every entry up to `applied`, with none lost. */
  get isWhole(): boolean {
    return (
      this.#applied > 0 &&
      !this.deps.rows.catalog.isLoading &&
      !this.hasEnded &&
      !this.#reader.hasLost &&
      !this.#hasStaleRows
    );
  }

  /** To be called once, after `load`. */
  follow(): void {
    const follower: LogFollower = {
      applied: () => this.#applied,
      contentsOf: (row) => this.#contentsOf(row),
      apply: (batch, contents) => this.#apply(batch, contents),
    };
    this.#following = followLog(this.deps, follower, this.#stopping.signal);
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    this.#changed();
    await this.#following;
  }

  /** Registers an observer before its object is committed. This also saves fetching the object's contents. */
  expect(name: string, observer: CommitObserver): void {
    this.#observers.set(name, observer);
  }

  removeObserver(name: string): void {
    this.#observers.delete(name);
  }

  /** Removes a local pending delete and wakes its waiters, since no revision may follow to wake them. */
  endLocalDelete(id: string): void {
    this.pendingDeletes.end(id);
    this.#changed();
  }

  /** A read barrier: resolves when this node has applied every change that any node acknowledged before the call. */
  async catchUp(): Promise<void> {
    this.#nextHeadRead ??= this.#readHead();
    return this.#nextHeadRead;
  }

  async #readHead(): Promise<void> {
    await this.#headRead;
    this.#nextHeadRead = undefined;
    const reading = this.deps.kv.get(headKey);
    this.#headRead = reading.catch(() => {});
    const revision = (await reading)?.revision ?? 0;
    await this.until(() => this.#applied >= revision);
  }

  /** Waits for a condition, rechecking it after each revision or local delete. Fails with `unavailable` on timeout. */
  async until(isTrue: () => boolean, milliseconds: number = bucketLimits.bucketTimeoutMilliseconds): Promise<void> {
    const hasEnded = () => this.#stopping.signal.aborted;
    const onChange = (listener: () => void) => this.#onChange(listener);
    const isInTime = await untilTrue(() => hasEnded() || isTrue(), onChange, this.deps.clock, milliseconds);
    if (hasEnded()) throw new CairnError('unavailable', "this node's session has ended; try again");
    if (!isInTime)
      throw new CairnError('unavailable', 'timed out waiting for the other nodes, the metadata or the bucket');
  }

  #onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  #changed(): void {
    this.#listeners.emit();
  }

  #contentsOf(row: ObjectRow): Promise<Contents> {
    return this.#reader.read(row, this.#observers.get(row.name)?.contents);
  }

  /**
   * Tries again to read the lost objects, and returns true if there are none. Call it before deleting anything as
   * unreferenced. If one is readable again, this node's view is incomplete: the session ends, the call throws
   * `unavailable`, and the next session loads the object.
   */
  async recheckLostObjects(): Promise<boolean> {
    const name = await this.#reader.findReadableAgain();
    if (name === undefined) return !this.#reader.hasLost;
    const over = new CairnError('unavailable', `the lost object ${name} is readable again`);
    this.deps.onSessionLost(over);
    throw over;
  }

  /** Whether this node could not read the object, and so has no rows for its blobs. */
  isLost(name: string): boolean {
    return this.#reader.isLost(name);
  }

  /**
   * Call this before treating a failed read from object `number` as damage. If the object is no longer registered but
   * the blob's row still points to it, this node has missed the pack that replaced it. The call then returns false and
   * ends the session, so that the next one reloads all locations.
   */
  async isUpToDate(number: number, stillPointsToIt: () => boolean): Promise<boolean> {
    const { kv, rows, onSessionLost } = this.deps;
    const object = rows.object(number);
    if (object !== undefined && (await kv.get(objectKey(object.name))) !== undefined) return true;
    // It may have been packed just now.
    await this.catchUp();
    if (!stillPointsToIt()) return true;
    this.#hasStaleRows = true;
    onSessionLost(new CairnError('unavailable', 'this node has missed a pack that moved blobs'));
    return false;
  }

  #apply({ revision, events }: WatchBatch, contents: ReadonlyMap<string, Contents>): void {
    const { rows, session, onSessionLost } = this.deps;
    // Apply puts before deletes: a pack must be applied while the objects it replaces are still known.
    for (const event of events) {
      if (event.kind === 'delete') continue;
      const key = parseCommitLogKey(event.item.key);
      if (key?.kind === 'object') this.#add(decodeObjectRow(key.name, event.item), revision, contents.get(key.name));
      else if (key?.kind === 'run') this.#addRun(key.name, event.item);
      else if (key?.kind === 'session') this.#sessions.set(key.session, decodeSession(event.item.value));
      else if (key?.kind === 'pendingDelete') this.#applyPendingDelete(key.id, event.item);
      else if (key?.kind === 'vote')
        this.pendingDeletes.recordVote(key.pending, key.session, decodeHashes(event.item.value));
      else if (key?.kind === 'roster') this.#rosterRevision = revision;
      else if (key?.kind === 'difference') this.#difference = decodeDifference(event.item.value);
      else if (key?.kind === 'checked') this.#checkedSince = decodeNumber(event.item.value);
      else if (key?.kind === 'proof') this.deps.onProof();
    }
    for (const event of events) {
      if (event.kind === 'put') continue;
      const key = parseCommitLogKey(event.key);
      if (key?.kind === 'object') {
        rows.remove(key.name);
        this.#reader.forget(key.name);
      } else if (key?.kind === 'pendingDelete') this.pendingDeletes.end(key.id);
      else if (key?.kind === 'run') this.#runs.delete(key.name);
      else if (key?.kind === 'difference') this.#difference = noDifference;
      else if (key?.kind === 'session') {
        this.#endedCount++;
        if (this.#sessions.get(key.session)?.isGuest === false) this.deps.onEnded(key.session);
        this.#sessions.delete(key.session);
        this.pendingDeletes.sessionEnded(key.session);
        if (key.session === session) onSessionLost(new CairnError('unavailable', "this node's session has expired"));
      }
    }
    this.#applied = revision;
    this.#changed();
  }

  #add(row: ObjectRow, revision: number, contents: Contents | undefined): void {
    assert(contents !== undefined, 'the contents of every new object were fetched');
    const { rows } = this.deps;
    const observer = this.#observers.get(row.name);
    if (row.packedAt === undefined) rows.commit(row, revision, contents, observer?.onEntry);
    else rows.pack(row, contents);
    this.#observers.delete(row.name);
    observer?.onApplied();
  }

  #addRun(name: string, { value }: KeyValue): void {
    const run = decodeRunRow(name, value);
    if (run !== undefined) this.#runs.set(name, run);
  }

  #applyPendingDelete(id: string, { value, revision }: KeyValue): void {
    const { session, onPrepared } = this.deps;
    const { terms, hashes } = decodePendingDelete(value);
    const known = this.pendingDeletes.get(id);
    if (known !== undefined) {
      // A node has withdrawn blobs. Intersect, so that blobs retained by earlier votes stay excluded.
      const left = new Set(hashes.map(hashKey));
      known.blobs = new Map([...known.blobs].filter(([key]) => left.has(key)));
      known.revision = revision;
      return;
    }
    const awaited = this.ready.filter((name) => name !== id.split('/')[0]);
    const pending = this.pendingDeletes.begin({ id, terms, revision }, hashes, awaited);
    if (awaited.includes(session)) onPrepared(pending);
  }
}

function decodeHashes(value: Uint8Array): BlobHash[] {
  return Array.from({ length: value.length / hashLength }, (_, i) =>
    toHash(value.slice(hashLength * i, hashLength * (i + 1))),
  );
}
