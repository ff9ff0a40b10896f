// Follows the one order in which all nodes see the objects of the log, the removals of blobs, and each other. Each revision of the
// metadata is applied in one step. Contents of objects are fetched ahead, and applied in their turn.

import { backoff } from '../../../base/async/backoff.js';
import { Listeners } from '../../../base/async/listeners.js';
import { untilTrue } from '../../../base/async/until-true.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { type BlobHash, hashKey, hashLength, toHash } from '../../../base/digest.js';
import { assert, CairnError, errorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { Random } from '../../../base/random.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { prefixRange, textKey } from '../../../meta/keys.js';
import type { KeyValue, KvStore, WatchBatch } from '../../../meta/kv.js';
import {
  type Difference,
  decodeDifference,
  decodeNumber,
  decodeObjectRow,
  decodeRemoval,
  decodeSession,
  headKey,
  noDifference,
  type ObjectRow,
  objectKey,
  orderPrefix,
  parseOrderKey,
  type Session,
  sessionKey,
} from '../format/commit-log-rows.js';
import { Contents, encodeLogObject } from '../format/log-object.js';
import type { ObjectRows } from './object-rows.js';
import { LeavingBlobs, type Removal } from './pending-deletes.js';

/** Waits for an object of this node to get its place in the order. */
export interface ObjectWitness {
  readonly contents: Uint8Array;
  /** See `ObjectRows.commit`. */
  onEntry(wasThere: boolean): void;
  /** All entries have been told. */
  onApplied(): void;
}

export interface SharedOrderDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'watch'>;
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly rows: ObjectRows;
  /** This node's. */
  readonly session: string;
  /** Called in the same step in which the blobs of another node's removal begin to leave, if this node has to agree. */
  readonly onRemoval: (removal: Removal) => void;
  /** Called when a session is over that had clients. */
  readonly onEnded: (session: string) => void;
  /** Called once when this session cannot go on: others take it for dead, or the order cannot be followed any more. */
  readonly onOver: (reason: unknown) => void;
  /** Told why the order cannot be followed at present. */
  readonly onTrouble: (error: unknown) => void;
}

const range = prefixRange(textKey(orderPrefix));

export class SharedOrder {
  readonly leaving = new LeavingBlobs();
  readonly #deps: SharedOrderDeps;
  readonly #sessions = new Map<string, Session>();
  readonly #witnesses = new Map<string, ObjectWitness>();
  /** Objects that are named, and could not be read. This node does not know what they say. */
  readonly #lost = new Map<string, ObjectRow>();
  /** Rows point into objects that are gone. */
  #isMistaken = false;
  readonly #listeners = new Listeners();
  readonly #stopping = new AbortController();
  #applied = 0;
  #rosterRevision = 0;
  #difference = noDifference;
  #checkedSince = 0;
  #endedCount = 0;
  #following: Promise<void> | undefined;
  /** A question for the head of the order that is on its way, and the next one, which more callers may share. */
  #asking: Promise<unknown> = Promise.resolve();
  #nextQuestion: Promise<void> | undefined;

  constructor(deps: SharedOrderDeps) {
    this.#deps = deps;
  }

  /** Every change up to this revision has been applied. */
  get applied(): number {
    return this.#applied;
  }

  /** The sessions that answer questions. */
  get ready(): string[] {
    return [...this.#sessions].flatMap(([session, { state }]) => (state === 'ready' ? [session] : []));
  }

  /** Those that have clients. */
  get servers(): string[] {
    return this.ready.filter((session) => !this.#sessions.get(session)!.isGuest);
  }

  /** Since when all blobs have been checked, in milliseconds of Unix time; 0 if never. */
  get checkedSince(): number {
    return this.#checkedSince;
  }

  /** Those that are not over, this one included. */
  get sessions(): string[] {
    return [...this.#sessions.keys()];
  }

  isLive(session: string): boolean {
    return this.#sessions.has(session);
  }

  /** Of all nodes, this one does what one of them has to do. */
  get isFirst(): boolean {
    return this.servers.sort()[0] === this.#deps.session;
  }

  /** Each node looks after its own objects, and one of them also after those of sessions that are over. */
  looksAfter(session: string): boolean {
    return session === this.#deps.session || (!this.isLive(session) && this.isFirst);
  }

  /** How many sessions have ended since this one began. */
  get endedCount(): number {
    return this.#endedCount;
  }

  /** As it was found when somebody last compared the bucket with the metadata. */
  get difference(): Difference {
    return this.#difference;
  }

  /** This session does not go on. */
  get isOver(): boolean {
    return this.#stopping.signal.aborted || !this.isLive(this.#deps.session);
  }

  /** Changes whenever another session becomes ready. */
  get rosterRevision(): number {
    return this.#rosterRevision;
  }

  /** Reads all there is. Whoever starts must be known to the others by then, so that they delete no object that is read here. */
  async load(): Promise<void> {
    const { items, revision } = await this.#readAll();
    const { rows } = this.#deps;
    const objects: { readonly row: ObjectRow; readonly position: number }[] = [];
    const named = new Set<string>();
    for (const item of items) {
      const key = parseOrderKey(item.key);
      if (key?.kind === 'object') {
        named.add(key.name);
        if (rows.has(key.name)) continue;
        const row = decodeObjectRow(key.name, item);
        objects.push({ row, position: row.packedAt ?? item.createRevision });
      } else if (key?.kind === 'session') {
        this.#sessions.set(key.session, decodeSession(item.value));
      } else if (key?.kind === 'removal') {
        const { terms, hashes } = decodeRemoval(item.value);
        this.leaving.begin({ id: key.id, terms, revision: item.revision }, hashes);
      } else if (key?.kind === 'roster') {
        this.#rosterRevision = item.revision;
      } else if (key?.kind === 'difference') {
        this.#difference = decodeDifference(item.value);
      } else if (key?.kind === 'checked') {
        this.#checkedSince = decodeNumber(item.value);
      }
    }
    objects.sort((a, b) => a.position - b.position || Number(isPack(a.row)) - Number(isPack(b.row)));
    rows.beginLoading(named);
    const ahead: Promise<Contents>[] = [];
    let next = 0;
    for (const { row, position } of objects) {
      while (next < objects.length && ahead.length < limits.bucketContentsAheadCountMax) {
        const contents = this.#contentsOf(objects[next++]!.row);
        contents.catch(() => {});
        ahead.push(contents);
      }
      rows.load(row, position, await ahead.shift()!);
      if (rows.catalog.changedCount >= limits.indexLagRowsMax) await rows.catalog.keepUp();
    }
    await rows.endLoading();
    this.#applied = revision;
  }

  /** This node knows all that there was up to `applied`. */
  get isWhole(): boolean {
    return this.#applied > 0 && !this.isOver && this.#lost.size === 0 && !this.#isMistaken;
  }

  /** To be called once, after `load`. */
  follow(): void {
    this.#following = this.#follow();
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    this.#changed();
    await this.#following;
  }

  /** Must be called before the object gets its place. Its writer need not fetch it, and is told what came of it. */
  expect(name: string, witness: ObjectWitness): void {
    this.#witnesses.set(name, witness);
  }

  forgetWitness(name: string): void {
    this.#witnesses.delete(name);
  }

  /** Ends a removal as this node alone knows it, and wakes those who wait for its blobs: perhaps no revision follows. */
  endOwnRemoval(id: string): void {
    this.leaving.end(id);
    this.#changed();
  }

  /** Resolves when everything has been applied that was answered to anybody before the call. */
  async catchUp(): Promise<void> {
    this.#nextQuestion ??= this.#ask();
    return this.#nextQuestion;
  }

  async #ask(): Promise<void> {
    await this.#asking;
    this.#nextQuestion = undefined;
    const question = this.#deps.kv.get(headKey);
    this.#asking = question.catch(() => {});
    const revision = (await question)?.revision ?? 0;
    await this.until(() => this.#applied >= revision);
  }

  /** Waits until it is true, which may change with every revision or removal. Fails with `unavailable` when that takes too long. */
  async until(isTrue: () => boolean, milliseconds: number = limits.bucketTimeoutMilliseconds): Promise<void> {
    const isOver = () => this.#stopping.signal.aborted;
    const onChange = (listener: () => void) => this.#onChange(listener);
    const isInTime = await untilTrue(() => isOver() || isTrue(), onChange, this.#deps.clock, milliseconds);
    if (isOver()) throw new CairnError('unavailable', 'this node is joining the others anew: try again');
    if (!isInTime) throw new CairnError('unavailable', 'the other nodes, or what they share, take too long');
  }

  /** Returns a function that stops the calls. */
  #onChange(listener: () => void): () => void {
    return this.#listeners.add(listener);
  }

  #changed(): void {
    this.#listeners.emit();
  }

  async #readAll(): Promise<{ readonly items: readonly KeyValue[]; readonly revision: number }> {
    const { kv } = this.#deps;
    let page = await kv.range(range);
    const { revision } = page;
    const items = [...page.items];
    while (page.more) {
      page = await kv.range(range, { revision, after: page.items.at(-1)!.key });
      items.push(...page.items);
    }
    return { items, revision };
  }

  /** Never rejects. */
  async #follow(): Promise<void> {
    const { kv, clock, random, onTrouble, onOver } = this.#deps;
    const { signal } = this.#stopping;
    for (let failures = 0; !signal.aborted; failures++) {
      // What is under way when the watch ends still belongs to this attempt.
      let tail: Promise<void> = Promise.resolve();
      const attempt = new AbortController();
      const stop = () => attempt.abort();
      signal.addEventListener('abort', stop);
      try {
        const steps: Promise<void>[] = [];
        for await (const batch of kv.watch(range, { from: this.#applied + 1, signal: attempt.signal })) {
          failures = 0;
          const contents = this.#contentsIn(batch);
          contents.catch(() => {});
          const before = tail;
          tail = (async () => {
            await before;
            const found = await contents;
            if (!signal.aborted) this.#apply(batch, found);
          })();
          tail.catch(stop);
          steps.push(tail);
          if (steps.length >= limits.bucketContentsAheadCountMax) await steps.shift();
        }
      } catch (error) {
        const failure = await tail.then(
          () => error,
          (reason: unknown) => reason,
        );
        if (signal.aborted) return;
        // The history that this node would need is gone, or an object that it has not read.
        if (errorCode(failure) !== 'unavailable' && errorCode(failure) !== 'timeout') return onOver(failure);
        onTrouble(failure);
      } finally {
        stop();
        signal.removeEventListener('abort', stop);
      }
      await sleep(clock, backoff(failures, limits.bucketRetryMilliseconds, random), signal);
    }
  }

  async #contentsIn({ events }: WatchBatch): Promise<ReadonlyMap<string, Contents>> {
    const added = events.flatMap((event) => {
      const key = event.kind === 'put' ? parseOrderKey(event.item.key) : undefined;
      return event.kind === 'put' && key?.kind === 'object' ? [decodeObjectRow(key.name, event.item)] : [];
    });
    return new Map(await Promise.all(added.map(async (row) => [row.name, await this.#contentsOf(row)] as const)));
  }

  /**
   * An object that is lost or damaged says nothing: what it held counts as missing. Fails if it was removed because
   * this session is over.
   */
  async #contentsOf(row: ObjectRow): Promise<Contents> {
    const { clock, random, onTrouble } = this.#deps;
    const { signal } = this.#stopping;
    const { name, contents } = row;
    const known = this.#witnesses.get(name)?.contents ?? contents;
    if (known !== undefined) return new Contents(name, known);
    for (let failures = 0, damaged = 0; ; failures++) {
      try {
        const found = await this.#read(row);
        if (found !== undefined) return found;
        await this.#refuseWhenOver();
        throw new CairnError('corrupt', `the object ${name} is named in the metadata, and missing in the bucket`);
      } catch (error) {
        const code = errorCode(error);
        if (signal.aborted || !['unavailable', 'timeout', 'corrupt'].includes(code)) throw error;
        onTrouble(error);
        if (code === 'corrupt' && ++damaged === limits.bucketDamagedAttemptsCount) {
          this.#lost.set(name, row);
          return new Contents(name, encodeLogObject(name, { revision: 0, replaces: [] }, []).contents);
        }
      }
      await sleep(clock, backoff(failures, limits.bucketRetryMilliseconds, random), signal);
    }
  }

  /** Undefined when there is no such object. */
  async #read({ name, contentsBytes }: ObjectRow): Promise<Contents | undefined> {
    const { signal } = this.#stopping;
    const bytes = await this.#deps.objects.get(name, { start: 0, end: contentsBytes }, { signal });
    return bytes && new Contents(name, bytes);
  }

  /**
   * To be asked before anything is removed for want of use. False as long as an object is lost. If one can be read after all, this
   * session is over, since others know what it says: fails with `unavailable`, and the next one begins with it.
   */
  async knowsAll(): Promise<boolean> {
    for (const row of [...this.#lost.values()]) {
      const found = await this.#read(row).catch((error: unknown) => {
        if (errorCode(error) !== 'corrupt') throw error;
        return undefined;
      });
      if (found === undefined) continue;
      const over = new CairnError('unavailable', `the object ${row.name} was lost, and can be read again`);
      this.#deps.onOver(over);
      throw over;
    }
    return this.#lost.size === 0;
  }

  /** This node does not know what the object says, and has no rows for its blobs. */
  isLost(name: string): boolean {
    return this.#lost.has(name);
  }

  /**
   * To be asked when a blob cannot be read from the object with this number, before that counts as damage. If nothing names the object
   * any more, and the blob's row still points there, this node does not know the pack that has the blob now. Then the answer is false,
   * and this session is over: the next one reads anew where all blobs are.
   */
  async isUpToDate(number: number, pointsThere: () => boolean): Promise<boolean> {
    const { kv, rows, onOver } = this.#deps;
    const object = rows.object(number);
    if (object !== undefined && (await kv.get(objectKey(object.name))) !== undefined) return true;
    // It may have been packed just now.
    await this.catchUp();
    if (!pointsThere()) return true;
    this.#isMistaken = true;
    onOver(new CairnError('unavailable', 'this node has missed where others have moved blobs'));
    return false;
  }

  async #refuseWhenOver(): Promise<void> {
    const { kv, session } = this.#deps;
    if ((await kv.get(sessionKey(session))) !== undefined) return;
    throw new CairnError('failed_precondition', 'the other nodes take this one for dead');
  }

  #apply({ revision, events }: WatchBatch, contents: ReadonlyMap<string, Contents>): void {
    const { rows, session, onOver } = this.#deps;
    // An object that takes the place of others needs to know them, so it comes before they are removed.
    for (const event of events) {
      if (event.kind === 'delete') continue;
      const key = parseOrderKey(event.item.key);
      if (key?.kind === 'object') this.#add(decodeObjectRow(key.name, event.item), revision, contents.get(key.name));
      else if (key?.kind === 'session') this.#sessions.set(key.session, decodeSession(event.item.value));
      else if (key?.kind === 'removal') this.#noteRemoval(key.id, event.item);
      else if (key?.kind === 'consent') this.leaving.agree(key.removal, key.session, decodeHashes(event.item.value));
      else if (key?.kind === 'roster') this.#rosterRevision = revision;
      else if (key?.kind === 'difference') this.#difference = decodeDifference(event.item.value);
      else if (key?.kind === 'checked') this.#checkedSince = decodeNumber(event.item.value);
    }
    for (const event of events) {
      if (event.kind === 'put') continue;
      const key = parseOrderKey(event.key);
      if (key?.kind === 'object') {
        rows.remove(key.name);
        this.#lost.delete(key.name);
      } else if (key?.kind === 'removal') this.leaving.end(key.id);
      else if (key?.kind === 'difference') this.#difference = noDifference;
      else if (key?.kind === 'session') {
        this.#endedCount++;
        if (this.#sessions.get(key.session)?.isGuest === false) this.#deps.onEnded(key.session);
        this.#sessions.delete(key.session);
        this.leaving.sessionEnded(key.session);
        if (key.session === session) onOver(new CairnError('unavailable', 'the other nodes take this one for dead'));
      }
    }
    this.#applied = revision;
    this.#changed();
  }

  #add(row: ObjectRow, revision: number, contents: Contents | undefined): void {
    assert(contents !== undefined, 'the contents of every new object were fetched');
    const { rows } = this.#deps;
    const witness = this.#witnesses.get(row.name);
    if (row.packedAt === undefined) rows.commit(row, revision, contents, (wasThere) => witness?.onEntry(wasThere));
    else rows.pack(row, contents);
    this.#witnesses.delete(row.name);
    witness?.onApplied();
  }

  #noteRemoval(id: string, { value, revision }: KeyValue): void {
    const { session, onRemoval } = this.#deps;
    const { terms, hashes } = decodeRemoval(value);
    const known = this.leaving.get(id);
    if (known !== undefined) {
      // Somebody has taken out blobs. Those that others have said they want are out already.
      const left = new Set(hashes.map(hashKey));
      known.blobs = new Map([...known.blobs].filter(([key]) => left.has(key)));
      known.revision = revision;
      return;
    }
    const awaited = this.ready.filter((name) => name !== id.split('/')[0]);
    const removal = this.leaving.begin({ id, terms, revision }, hashes, awaited);
    if (awaited.includes(session)) onRemoval(removal);
  }
}

function isPack({ packedAt }: ObjectRow): boolean {
  return packedAt !== undefined;
}

function decodeHashes(value: Uint8Array): BlobHash[] {
  return Array.from({ length: value.length / hashLength }, (_, i) =>
    toHash(value.slice(hashLength * i, hashLength * (i + 1))),
  );
}
