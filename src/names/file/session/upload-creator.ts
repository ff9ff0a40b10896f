// Creates upload sessions, within the quotas and beside the sessions of other senders. The server cannot tell a killed
// sender from a slow one, so a new upload does not take an earlier session. It begins with a copy, which shares the chunks.

import { hash } from 'node:crypto';
import { throwIfCanceled } from '../../../base/async/interruptible.js';
import { NameLocks } from '../../../base/async/name-locks.js';
import { agreedTime, sleep } from '../../../base/clock.js';
import { CairnError, type ErrorSubject, errorCode } from '../../../base/errors.js';
import { fileLimits } from '../../../base/limits/file.js';
import { rowCost } from '../../../base/names/namespace.js';
import { decodeWriter } from '../../../base/names/writer.js';
import { type Random, uniqueName } from '../../../base/random.js';
import { absent } from '../../../meta/keys.js';
import type { Operation } from '../../../meta/kv.js';
import { type UploadRow, uploadIdCharacters, uploadKeys } from '../upload-rows.js';
import { hasReceivedChunks } from './received-chunks.js';
import { UploadCounts } from './upload-counts.js';
import { findUploads, putIndexEntry, type UploadIndex } from './upload-index.js';
import type { UploadLeases } from './upload-leases.js';
import { isIdle, supersededCost, uploadCost } from './upload-quota.js';
import { deletesOf, referrerOfUpload, releaseUpload } from './upload-sweep.js';
import {
  changedByAnother,
  type HeldUpload,
  putUpload,
  readUpload,
  UploadWriter,
  type UploadWriterDeps,
  uploadUnchanged,
} from './upload-writer.js';

export const uploadGroupSessionsCountMax = 8;
/** How long a session waits for its sender after it was copied. */
export const copiedUploadLifetimeMilliseconds = 3600 * 1000;
/** How often a new session that waits for the quota of others reads their rows, within `uploadIdleMilliseconds`. */
const uploadIdlePollsCount = 20;
/** The sessions that one transaction replaces. Each uses three of `kvOperationsCountMax`. */
const replacedUploadsCountMax = 32;
/** How often a creation starts over because the sessions that it copies or replaces have changed. */
const uploadCreationRacesCountMax = 8;

export interface UploadPlacement {
  /** Replaces the session that has this ID, finished or not. By default, the ID is random. */
  readonly uploadId?: string | undefined;
  /**
   * The start of the random ID, for senders without an account. A group has at most `uploadGroupSessionsCountMax` sessions,
   * and the idle ones reserve no quota.
   */
  readonly group?: string | undefined;
  /** A session of the same file, as the caller has verified it. If it is still in that state, the new one begins with its bytes. */
  readonly copyOf?: Pick<UploadRow, 'uploadId' | 'offset' | 'sender'> | undefined;
  /** Whether the idempotency key also finds a session that has received parts. The caller must then obey its offset. */
  readonly resumes?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

type Terms = Omit<UploadRow, 'uploadId' | 'createdAt' | 'expiresAt' | 'offset' | 'tail'>;

export interface UploadCreatorDeps extends UploadWriterDeps {
  readonly random: Random;
  readonly index: UploadIndex;
  readonly leases: UploadLeases;
  abort(uploadId: string): Promise<void>;
  append(row: UploadRow, bytes: AsyncIterable<Uint8Array>): Promise<unknown>;
  /** Throws once the server is stopping. */
  checkOpen(): void;
}

/** The new session fits only in place of these, which are not idle yet. */
interface Blocked {
  readonly blockers: readonly HeldUpload[];
  readonly error: unknown;
}

/** Undefined if a session that the attempt has read has changed. */
type Attempt = UploadRow | Blocked | undefined;

export class UploadCreator {
  readonly #names = new NameLocks();
  readonly #counts: UploadCounts;

  constructor(private readonly deps: UploadCreatorDeps) {
    this.#counts = new UploadCounts(deps);
  }

  /**
   * A client that starts over leaves its session behind. So if the new one fits the quotas only in place of others of its
   * name, it waits to see whether those are idle, and then replaces them.
   */
  async create(terms: Terms, asked: UploadPlacement): Promise<UploadRow> {
    const { uploadId, signal } = asked;
    if (uploadId !== undefined) await this.deps.abort(uploadId).catch(ignoreNotFound);
    let placement: UploadPlacement = uploadId === undefined ? asked : { uploadId, signal };
    const source = await this.#findSource(terms, placement);
    if (source !== undefined && !(await hasReceivedChunks(this.deps, source.row.uploadId, signal)))
      placement = { ...placement, copyOf: undefined };
    for (let polls = 0, races = 0; races < uploadCreationRacesCountMax;) {
      const result = await this.#names.hold(terms.name, () => this.#attempt(terms, placement));
      if (result === undefined) {
        races++;
        continue;
      }
      if (!('blockers' in result)) return result;
      do {
        if (polls++ > uploadIdlePollsCount + 1) throw result.error;
        await sleep(this.deps.clock, fileLimits.uploadIdleMilliseconds / uploadIdlePollsCount, signal);
        throwIfCanceled(signal);
        this.deps.checkOpen();
      } while (await this.#areLive(result.blockers));
    }
    throw new CairnError('conflict', 'other uploads of this file keep changing');
  }

  async #attempt(terms: Terms, placement: UploadPlacement): Promise<Attempt> {
    const { clock, random, kv } = this.deps;
    const source = await this.#findSource(terms, placement);
    const idStart = placement.group ?? keyedIdStart(terms);
    const retriedStart = idStart ?? source?.row.copy?.uploadId;
    if (retriedStart !== undefined && placement.uploadId === undefined) {
      const [retried] = await findUploads(kv, retriedStart, (row) => isRetryOf(row, terms, placement));
      if (retried !== undefined) return retried.row;
    }
    await this.#counts.add(terms);
    const surplus = await this.#surplusOf(placement.group);
    return this.#admit(terms, source, async (left) => {
      throwIfCanceled(placement.signal);
      const uploadId = placement.uploadId ?? `${idStart ?? 'u_'}${uniqueName(random)}`.slice(0, uploadIdCharacters);
      const createdAt = agreedTime(clock).now;
      const expiresAt = createdAt + fileLimits.uploadLifetimeMilliseconds;
      const row = { uploadId, createdAt, expiresAt, offset: 0, tail: undefined, ...terms };
      const replaced = new Map([...left, ...surplus].map((held) => [held.row.uploadId, held]));
      return this.#insert(row, source, [...replaced.values()]);
    });
  }

  async #findSource(terms: Terms, { copyOf: wanted }: UploadPlacement): Promise<HeldUpload | undefined> {
    if (wanted === undefined) return undefined;
    const held = await readUpload(this.deps.kv, wanted.uploadId).catch(ignoreNotFound);
    if (held === undefined || held.row.partsCount !== undefined) return undefined;
    const { name, size, copiesMin, offset, sender } = held.row;
    const isAlike = name === terms.name && size === terms.size && copiesMin === terms.copiesMin;
    return isAlike && offset === wanted.offset && sender === wanted.sender ? held : undefined;
  }

  /** Commits within the quotas: beside the other sessions, or with the bytes of an idle source, or in place of those left behind. */
  async #admit(
    { name, size, sender }: Terms,
    source: HeldUpload | undefined,
    commit: (left: readonly HeldUpload[]) => Promise<UploadRow | undefined>,
  ): Promise<Attempt> {
    const { rules, index, leases } = this.deps;
    const charge = (freedBytes: number, left: readonly HeldUpload[] = []) =>
      rules.charge(name, Math.max(0, rowCost(size) - freedBytes), () => commit(left));
    try {
      return await charge(0);
    } catch (error) {
      if (!isOverQuota(error)) throw error;
      // A part in flight leaves no sign on its session, so nothing shows that a multipart upload is idle.
      const others = (await index.named(name)).filter(({ row }) => row.partsCount === undefined);
      if (others.length === 0) throw error;
      const isLeft = ({ row }: HeldUpload) =>
        !this.#isLive(row) || (sender !== undefined && row.sender === sender && !leases.isActive(row.uploadId));
      const left = others
        .filter(isLeft)
        .sort((a, b) => b.row.offset - a.row.offset)
        .slice(0, replacedUploadsCountMax);
      const blockers = others.filter((held) => !isLeft(held));
      // One of them may have become idle since the last count.
      rules.onFreed?.(name);
      if (source !== undefined && !this.#isLive(source.row)) {
        const sharedBytes = (await uploadCost(this.deps, source.row)) - supersededCost(source.row);
        if (await this.#fits(name, size, sharedBytes)) return charge(sharedBytes);
      }
      const leftBytes = await this.#costOf(left);
      if (await this.#fits(name, size, leftBytes)) return charge(leftBytes, left);
      if (blockers.length > 0 && (await this.#fits(name, size, leftBytes + (await this.#costOf(blockers)))))
        return { blockers, error };
      throw error;
    }
  }

  #isLive(row: UploadRow): boolean {
    return !isIdle(row, this.deps.clock) || this.deps.leases.isActive(row.uploadId);
  }

  async #areLive(sessions: readonly HeldUpload[]): Promise<boolean> {
    for (const { row } of sessions) {
      const current = await readUpload(this.deps.kv, row.uploadId).catch(ignoreNotFound);
      if (current === undefined || !this.#isLive(current.row)) return false;
    }
    return true;
  }

  async #costOf(sessions: readonly HeldUpload[]): Promise<number> {
    let bytes = 0;
    for (const { row } of sessions) bytes += await uploadCost(this.deps, row);
    return bytes;
  }

  #fits(name: string, size: number, freedBytes: number): Promise<boolean> {
    return this.deps.rules.checkQuota(name, Math.max(0, rowCost(size) - freedBytes)).then(
      () => true,
      (error: unknown) => (isOverQuota(error) ? false : Promise.reject(error)),
    );
  }

  /** A full group gives up the session that has been idle for the longest. */
  async #surplusOf(group: string | undefined): Promise<HeldUpload[]> {
    const members = group === undefined ? [] : await findUploads(this.deps.kv, group);
    const idle = members.filter(({ row }) => !this.#isLive(row));
    const keptCount = uploadGroupSessionsCountMax - 1 - (members.length - idle.length);
    if (keptCount < 0)
      throw new CairnError('conflict', `${uploadGroupSessionsCountMax} other uploads of this file are in progress`);
    return idle.slice(keptCount);
  }

  /**
   * One transaction adds the session and deletes the replaced ones, so their quota is spent only once, on any node. Undefined
   * if one of them or the source has changed. While a request holds the source, the copy gets only its complete chunks.
   */
  async #insert(
    empty: UploadRow,
    source: HeldUpload | undefined,
    replaced: readonly HeldUpload[],
  ): Promise<UploadRow | undefined> {
    const { kv, leases, rules } = this.deps;
    const { uploadId, name, partBytesMax = Infinity } = empty;
    const replacedIds = replaced.map(({ row }) => row.uploadId);
    const replacedChunks = await Promise.all(replaced.map(({ row }) => referrerOfUpload(this.deps, row)));
    const read = source === undefined ? replaced : [source, ...replaced];
    const lease = source && leases.borrow(source.row.uploadId);
    const tail = source?.row.tail;
    const hasTail = lease !== undefined && tail !== undefined && tail.size <= partBytesMax;
    let isCommitted = false;
    try {
      const row = source === undefined ? empty : withChunksOf(source.row, empty);
      const success: Operation[] = [
        putUpload(row),
        putIndexEntry(row),
        { kind: 'delete', range: { start: uploadKeys.done(uploadId) } },
        ...(source ? await this.#copyWrites(source.row, { uploadId, hasTail }, replacedIds) : []),
        ...replaced.flatMap((held) => deletesOf(held.row)),
      ];
      const compares = [absent(uploadKeys.session(uploadId)), ...read.map(uploadUnchanged)];
      if (!replacedIds.some((id) => leases.isActive(id))) isCommitted = (await kv.txn({ compares, success })).succeeded;
      if (read.length > 0) rules.onFreed?.(name);
      else if (!isCommitted) throw changedByAnother(uploadId);
      if (!isCommitted) return undefined;
      if (source === undefined || !hasTail) return row;
      const reader = await UploadWriter.open(this.deps, source);
      await this.deps.append(row, tailOf(reader)).finally(() => reader.close());
      return (await readUpload(kv, uploadId)).row;
    } finally {
      lease?.release();
      for (const [index, { row }] of isCommitted ? replaced.entries() : []) {
        await leases.interrupt(row.uploadId, changedByAnother(row.uploadId));
        await releaseUpload(this.deps, row, replacedChunks[index]);
      }
    }
  }

  /** The writes that give a copy the chunks of its source, and name the copy in the source's row. */
  async #copyWrites(
    source: UploadRow,
    copy: { readonly uploadId: string; readonly hasTail: boolean },
    replacedIds: readonly string[],
  ): Promise<Operation[]> {
    const { kv, clock, leases } = this.deps;
    const { uploadId, offset, size } = source;
    const chunks = await kv.get(uploadKeys.chunks(uploadId));
    const writes: Operation[] = chunks
      ? [{ kind: 'put', key: uploadKeys.chunks(copy.uploadId), value: chunks.value }]
      : [];
    // A part in flight survives this change of its row, but a completion does not.
    if (replacedIds.includes(uploadId) || (offset === size && leases.isActive(uploadId))) return writes;
    const expiresAt = agreedTime(clock).now + copiedUploadLifetimeMilliseconds;
    return [...writes, putUpload({ ...source, copy: { ...copy, offset, expiresAt } })];
  }
}

function withChunksOf(
  { uploadId, chunking, offset, tail, exceedsDisk, claimedBy }: UploadRow,
  empty: UploadRow,
): UploadRow {
  return {
    ...empty,
    copiedFrom: uploadId,
    chunking,
    claimedBy,
    exceedsDisk: exceedsDisk && empty.exceedsDisk,
    offset: offset - (tail?.size ?? 0),
  };
}

/** Half of the ID follows from the idempotency key, so that a retry finds its session without a scan. */
export function keyedIdStart({
  by,
  name,
  idempotencyKey,
}: Pick<Terms, 'by' | 'name' | 'idempotencyKey'>): string | undefined {
  if (idempotencyKey === undefined) return undefined;
  return `u_${hash('sha256', JSON.stringify([decodeWriter(by)?.account, name, idempotencyKey])).slice(0, 16)}`;
}

const repeatedTerms = [
  'name',
  'size',
  'sender',
  'idempotencyKey',
  'contentType',
  'ifExists',
  'partBytesMax',
  'copiesMin',
  'expectedSha256',
  'metadata',
  's3Headers',
  'partsCount',
] as const;

/** Whether an earlier attempt of this request has created the session. */
function isRetryOf(row: UploadRow, terms: Terms, { copyOf, resumes }: UploadPlacement): boolean {
  if (terms.sender === undefined && terms.idempotencyKey === undefined) return false;
  if (repeatedTerms.some((term) => JSON.stringify(row[term]) !== JSON.stringify(terms[term]))) return false;
  const copiedBytes = copyOf !== undefined && copyOf.uploadId === row.copiedFrom ? copyOf.offset : 0;
  return resumes === true || row.offset <= copiedBytes;
}

async function* tailOf(writer: UploadWriter): AsyncGenerator<Uint8Array> {
  for (let position = 0; !writer.hasLostTail && position < writer.row.tail!.size;) {
    const piece = await writer.readTail(position);
    position += piece.length;
    yield piece;
  }
}

export function isOverQuota(error: unknown): error is CairnError & { readonly subject: ErrorSubject } {
  return error instanceof CairnError && error.code === 'no_space' && error.subject?.kind === 'namespace';
}

export function ignoreNotFound(error: unknown): undefined {
  if (errorCode(error) !== 'not_found') throw error;
  return undefined;
}
