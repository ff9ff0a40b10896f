// Creates upload sessions, within the quotas and beside the sessions of other senders. The server cannot tell a killed
// sender from a slow one, so a new upload does not take an earlier session. It begins with a copy, which shares the chunks.

import { NameLocks } from '../../../base/async/name-locks.js';
import { sleep } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { fileLimits } from '../../../base/limits/file.js';
import { rowCost } from '../../../base/names/namespace.js';
import { type Random, uniqueName } from '../../../base/random.js';
import { absent, prefixRange } from '../../../meta/keys.js';
import type { KvStore, Operation } from '../../../meta/kv.js';
import { rowsIn } from '../../../meta/within-ranges.js';
import { decodeUploadRow, encodeUploadRow, type UploadRow, uploadKeys } from '../upload-rows.js';
import type { UploadLeases } from './upload-leases.js';
import { isIdle, supersededCost, uploadCost } from './upload-quota.js';
import {
  changedByAnother,
  type HeldUpload,
  readUpload,
  UploadWriter,
  type UploadWriterDeps,
  uploadUnchanged,
} from './upload-writer.js';

export const uploadGroupSessionsCountMax = 8;
/** How long a session waits for its sender after it was copied. */
export const copiedUploadLifetimeMilliseconds = 3600 * 1000;
/** How often a new session that waits for the quota of others looks at them, within `uploadIdleMilliseconds`. */
const uploadIdlePollsCount = 20;
const uploadIdCharacters = 34;

export interface UploadPlacement {
  /** Replaces the session that has this ID, finished or not. By default, the ID is random. */
  readonly uploadId?: string | undefined;
  /** The start of the random ID. A group has at most `uploadGroupSessionsCountMax` sessions. */
  readonly group?: string | undefined;
  /** A session of the same file, as the caller has verified it. If it is still in that state, the new one begins with its bytes. */
  readonly copyOf?: Pick<UploadRow, 'uploadId' | 'offset' | 'sender'> | undefined;
}

type Terms = Omit<UploadRow, 'uploadId' | 'createdAt' | 'expiresAt' | 'offset' | 'tail'>;

export interface UploadCreatorDeps extends UploadWriterDeps {
  readonly random: Random;
  readonly leases: UploadLeases;
  abort(uploadId: string): Promise<void>;
  append(row: UploadRow, bytes: AsyncIterable<Uint8Array>): Promise<unknown>;
  /** Throws once the server is stopping. */
  checkOpen(): void;
}

export class UploadCreator {
  readonly #groups = new NameLocks();

  constructor(private readonly deps: UploadCreatorDeps) {}

  async create(terms: Terms, { uploadId, group, copyOf }: UploadPlacement): Promise<UploadRow> {
    if (uploadId !== undefined) {
      await this.deps.abort(uploadId).catch(ignoreNotFound);
      return this.#admit(terms, undefined, () => this.#insert(this.#rowOf(uploadId, terms)));
    }
    const source = copyOf && (await this.#findSource(terms, copyOf));
    const retried = await this.#findRetried(terms, group ?? source?.row.copy?.uploadId);
    if (retried !== undefined) return retried;
    const commit = () => {
      const row = this.#rowOf(`${group ?? 'u_'}${uniqueName(this.deps.random)}`.slice(0, uploadIdCharacters), terms);
      return source === undefined ? this.#insert(row) : this.#insertCopy(row, source);
    };
    const created = await this.#admit(
      terms,
      source?.row,
      group === undefined ? commit : () => this.#joinGroup(group, commit),
    );
    return created ?? this.create(terms, { group });
  }

  #rowOf(uploadId: string, terms: Terms): UploadRow {
    const createdAt = this.deps.clock.now();
    const expiresAt = createdAt + fileLimits.uploadLifetimeMilliseconds;
    return { uploadId, createdAt, expiresAt, offset: 0, tail: undefined, ...terms };
  }

  async #findSource(terms: Terms, wanted: NonNullable<UploadPlacement['copyOf']>): Promise<HeldUpload | undefined> {
    const held = await readUpload(this.deps.kv, wanted.uploadId).catch(ignoreNotFound);
    if (held === undefined) return undefined;
    const { name, size, copiesMin, offset, sender } = held.row;
    const isAlike = name === terms.name && size === terms.size && copiesMin === terms.copiesMin;
    return isAlike && offset === wanted.offset && sender === wanted.sender ? held : undefined;
  }

  /** The session that this sender has created with a request whose response was lost. */
  async #findRetried({ sender, size }: Terms, idStart: string | undefined): Promise<UploadRow | undefined> {
    if (idStart === undefined || sender === undefined) return undefined;
    return (await findUploads(this.deps.kv, idStart, (row) => row.sender === sender && row.size === size))[0];
  }

  /**
   * Commits within the quotas. A client that starts over leaves its session behind, so if the new one fits only in place of
   * others of its name, it waits to see whether those are idle, and then replaces them.
   */
  async #admit<T>({ name, size, sender }: Terms, source: UploadRow | undefined, commit: () => Promise<T>): Promise<T> {
    const { rules, kv, clock } = this.deps;
    const charge = (freedBytes: number, write: () => Promise<T>) =>
      rules.charge(name, Math.max(0, rowCost(size) - freedBytes), write);
    const isLeft = (row: UploadRow) => isIdle(row, clock) || (sender !== undefined && row.sender === sender);
    for (let polls = 0, sharedBytes = 0; ; polls++) {
      try {
        return await charge(sharedBytes, commit);
      } catch (error) {
        if (!isOverQuota(error)) throw error;
        const others = await findUploads(kv, '', (row) => row.name === name);
        const shared = others.find(
          ({ uploadId, expiresAt }) => uploadId === source?.uploadId && expiresAt === source.expiresAt,
        );
        if (shared !== undefined && sharedBytes === 0 && isIdle(shared, clock)) {
          sharedBytes = Math.max(0, (await uploadCost(this.deps, shared)) - supersededCost(shared));
          if (sharedBytes > 0) continue;
        }
        const left = others.filter(isLeft);
        if (left.length > 0 && (await this.#fitsInPlaceOf(left, name, size))) {
          return charge(await this.#costOf(left), async () => {
            // After the commit, which may copy one of them.
            const created = await commit();
            for (const { uploadId } of created ? left : []) await this.deps.abort(uploadId).catch(ignoreNotFound);
            return created;
          });
        }
        if (polls > uploadIdlePollsCount + 1 || !(await this.#fitsInPlaceOf(others, name, size))) throw error;
        await sleep(clock, fileLimits.uploadIdleMilliseconds / uploadIdlePollsCount);
        this.deps.checkOpen();
      }
    }
  }

  async #costOf(rows: readonly UploadRow[]): Promise<number> {
    let bytes = 0;
    for (const row of rows) bytes += await uploadCost(this.deps, row);
    return bytes;
  }

  async #fitsInPlaceOf(rows: readonly UploadRow[], name: string, size: number): Promise<boolean> {
    const { rules } = this.deps;
    const addedBytes = Math.max(0, rowCost(size) - (await this.#costOf(rows)));
    // One of them may have become idle since the last count.
    if (rows.length > 0) rules.onFreed?.(name);
    return rules.checkQuota(name, addedBytes).then(
      () => true,
      (error: unknown) => (isOverQuota(error) ? false : Promise.reject(error)),
    );
  }

  /** A full group gives up the session that has been idle for the longest. */
  #joinGroup<T>(group: string, commit: () => Promise<T>): Promise<T> {
    return this.#groups.hold(group, async () => {
      for (const row of (await findUploads(this.deps.kv, group)).slice(uploadGroupSessionsCountMax - 1)) {
        if (!isIdle(row, this.deps.clock))
          throw new CairnError('conflict', `${uploadGroupSessionsCountMax} other uploads of this file are in progress`);
        await this.deps.abort(row.uploadId).catch(ignoreNotFound);
      }
      return commit();
    });
  }

  async #insert(row: UploadRow): Promise<UploadRow> {
    const { uploadId } = row;
    const success: Operation[] = [putUpload(row), { kind: 'delete', range: { start: uploadKeys.done(uploadId) } }];
    const { succeeded } = await this.deps.kv.txn({ compares: [absent(uploadKeys.session(uploadId))], success });
    if (!succeeded) throw changedByAnother(uploadId);
    return row;
  }

  /** Undefined if the source has changed. While a request holds the source, the copy gets only its complete chunks. */
  async #insertCopy(empty: UploadRow, source: HeldUpload): Promise<UploadRow | undefined> {
    const { kv, clock, leases, rules } = this.deps;
    const { uploadId: copiedFrom, offset, tail, chunking } = source.row;
    const { uploadId, partBytesMax = Infinity } = empty;
    const row: UploadRow = { ...empty, copiedFrom, chunking, offset: offset - (tail?.size ?? 0) };
    const lease = leases.borrow(copiedFrom);
    const hasTail = lease !== undefined && tail !== undefined && tail.size <= partBytesMax;
    try {
      const success = [putUpload(row)];
      const chunks = await kv.get(uploadKeys.chunks(copiedFrom));
      if (chunks !== undefined) success.push({ kind: 'put', key: uploadKeys.chunks(uploadId), value: chunks.value });
      // A change of the source's row makes its request in flight fail.
      if (lease !== undefined || isIdle(source.row, clock)) {
        const copy = { uploadId, offset, hasTail, expiresAt: clock.now() + copiedUploadLifetimeMilliseconds };
        success.push(putUpload({ ...source.row, copy }));
      }
      if (!(await kv.txn({ compares: [uploadUnchanged(source)], success })).succeeded) return undefined;
      rules.onFreed?.(row.name);
      if (!hasTail) return row;
      const reader = await UploadWriter.open(this.deps, source);
      await this.deps.append(row, tailOf(reader)).finally(() => reader.close());
      return (await readUpload(kv, uploadId)).row;
    } finally {
      lease?.release();
    }
  }
}

/** The sessions whose IDs start like this, the most recently active first. */
export async function findUploads(
  kv: KvStore,
  idStart: string,
  matches: (row: UploadRow) => boolean = () => true,
): Promise<UploadRow[]> {
  const rows: UploadRow[] = [];
  for await (const { value } of rowsIn(kv, prefixRange(uploadKeys.session(idStart)))) {
    const row = decodeUploadRow(value);
    if (matches(row)) rows.push(row);
  }
  return rows.sort((a, b) => b.expiresAt - a.expiresAt);
}

async function* tailOf(writer: UploadWriter): AsyncGenerator<Uint8Array> {
  for (let position = 0; !writer.hasLostTail && position < writer.row.tail!.size; ) {
    const piece = await writer.readTail(position);
    position += piece.length;
    yield piece;
  }
}

function putUpload(row: UploadRow): Operation {
  return { kind: 'put', key: uploadKeys.session(row.uploadId), value: encodeUploadRow(row) };
}

function isOverQuota(error: unknown): boolean {
  return error instanceof CairnError && error.code === 'no_space' && error.subject?.kind === 'namespace';
}

export function ignoreNotFound(error: unknown): undefined {
  if (errorCode(error) !== 'not_found') throw error;
  return undefined;
}
