// A client that has lost the response to a completion repeats its steps, beginning with the creation. A *repeat* lasts from that
// creation to the next completion or abort. The server stores none of its parts, but compares them with the version, because the
// client may have reused its key for other content. After a part with other bytes, the completion fails too.

import { hash } from 'node:crypto';
import { agreedTime } from '../../../base/clock.js';
import { fileLimits } from '../../../base/limits/file.js';
import { encodeWriter } from '../../../base/names/writer.js';
import type { ByteRange } from '../../../base/range.js';
import { keyName, prefixRange, unchanged } from '../../../meta/keys.js';
import type { KeyValue } from '../../../meta/kv.js';
import { rowsIn } from '../../../meta/within-ranges.js';
import type { FileCatalog } from '../file-catalog.js';
import type { FileInfo } from '../file-info.js';
import { hasAllChunks } from '../missing-chunks.js';
import type { NamedFilesDeps } from '../named-files.js';
import { otherContent } from '../retried-uploads.js';
import {
  type DoneRow,
  decodeDoneRow,
  encodeUploadRow,
  type UploadRow,
  uploadIdCharacters,
  uploadKeys,
} from '../upload-rows.js';
import type { VersionOptions } from '../version-options.js';
import { keyedIdStart } from './upload-creator.js';
import { incompleteUpload, isUploadId, noSuchUpload, otherOffset } from './upload-writer.js';

export interface UploadRepeat {
  readonly uploadId: string;
  readonly expiresAt: number;
  /** Where the next part begins. */
  readonly offset: number;
  /** The version that the session has added. */
  readonly file: FileInfo;
}

export interface ComparedPart extends ByteRange {
  readonly isEqual: boolean;
  /**
   * The sender may not learn the version's content, which a verdict on each part would reveal byte by byte. It must send
   * the parts in order, and gets one verdict with the last.
   */
  readonly withholdsVerdict: boolean;
}

const comparedTerms = [
  'name',
  'size',
  'idempotencyKey',
  'contentType',
  'ifExists',
  'copiesMin',
  'expectedSha256',
] as const;

/** The stored hash of a session's terms. Undefined without an idempotency key. */
export function hashTerms(terms: Pick<UploadRow, (typeof comparedTerms)[number]>): string | undefined {
  return terms.idempotencyKey && hash('sha256', JSON.stringify(comparedTerms.map((term) => terms[term])));
}

/** Throws `invalid_argument` if the last repeat of a session has sent other content, or only a part of it. */
export function checkRepeated(uploadId: string, done: DoneRow, size: number): void {
  const { comparedBytes: offset = 0 } = done;
  if (offset > 0 && offset < size) throw incompleteUpload({ uploadId, offset, size });
  checkVerdict(done, size);
}

function checkVerdict({ differs, comparedBytes, version }: DoneRow, size: number): void {
  if (differs && comparedBytes === size) throw otherContent(version);
}

export class UploadRepeats {
  constructor(
    private readonly deps: Pick<NamedFilesDeps, 'kv' | 'store' | 'clock'>,
    private readonly catalog: Pick<FileCatalog, 'find' | 'findRetried'>,
  ) {}

  /** Undefined unless the account has completed a session with these terms, whose version is still whole and has this name. */
  async begin(name: string, size: number, options: Omit<VersionOptions, 'when'>): Promise<UploadRepeat | undefined> {
    const { kv, store, clock } = this.deps;
    const { ifExists = 'version', contentType, writer } = options;
    const terms = { ...options, name, size, ifExists, contentType, by: encodeWriter(writer) };
    const file = await this.catalog.findRetried(terms);
    if (file === undefined) return undefined;
    for await (const item of rowsIn(kv, prefixRange(uploadKeys.done(keyedIdStart(terms)!)))) {
      const done = decodeDoneRow(item.value);
      if (done.terms !== hashTerms(terms) || done.fileId !== file.fileId || done.version !== file.version) continue;
      if (!(await hasAllChunks(store, file.manifest))) return undefined;
      const uploadId = keyName(item.key.subarray(-uploadIdCharacters));
      // The terms include the checksum, which the first completion has verified.
      const offset = options.expectedSha256 === undefined ? 0 : size;
      const expiresAt = agreedTime(clock).now + fileLimits.uploadLifetimeMilliseconds;
      const begun = { isRepeated: true, comparedBytes: offset, differs: undefined, expiresAt } as const;
      if (await this.#update(uploadId, () => begun)) return { uploadId, expiresAt, offset, file };
    }
    return undefined;
  }

  /** Throws `not_found` if the version was deleted during the repeat, and `invalid_argument` after other content. */
  async find(uploadId: string): Promise<UploadRepeat | undefined> {
    const item = await this.#read(uploadId);
    const done = item && decodeDoneRow(item.value);
    if (!done?.isRepeated) return undefined;
    const { info: file } = await this.catalog.find(done.fileId, done.version);
    checkVerdict(done, file.size);
    return { uploadId, expiresAt: done.expiresAt, offset: done.comparedBytes ?? 0, file };
  }

  /** Records a part for a file of this size. Throws `invalid_argument` for other content, and `conflict` for a wrong offset. */
  async addPart(
    uploadId: string,
    size: number,
    { start, end, isEqual, withholdsVerdict }: ComparedPart,
  ): Promise<void> {
    const done = await this.#update(uploadId, ({ isRepeated, comparedBytes: offset = 0, differs }) => {
      if (!isRepeated) return undefined;
      if (end > size || (withholdsVerdict && start !== offset)) throw otherOffset({ uploadId, offset });
      const reached = start === end ? offset : Math.max(offset, end);
      return {
        comparedBytes: isEqual || withholdsVerdict ? reached : size,
        differs: differs || !isEqual || undefined,
        expiresAt: agreedTime(this.deps.clock).now + fileLimits.uploadLifetimeMilliseconds,
      };
    });
    if (done === undefined) throw noSuchUpload(uploadId);
    checkVerdict(done, size);
  }

  /** Returns whether there was a repeat. The version stays, and so does the result of the comparison. */
  async end(uploadId: string): Promise<boolean> {
    return (await this.#update(uploadId, (done) => done.isRepeated && { isRepeated: undefined })) !== undefined;
  }

  async #read(uploadId: string): Promise<KeyValue | undefined> {
    return isUploadId(uploadId) ? this.deps.kv.get(uploadKeys.done(uploadId)) : undefined;
  }

  /** Returns the changed row. Undefined if there is no row, or no change. */
  async #update(
    uploadId: string,
    changeOf: (done: DoneRow) => Partial<DoneRow> | undefined,
  ): Promise<DoneRow | undefined> {
    for (let item = await this.#read(uploadId); item !== undefined; item = await this.#read(uploadId)) {
      const before = decodeDoneRow(item.value);
      const change = changeOf(before);
      if (change === undefined) break;
      const [{ key }, after] = [item, { ...before, ...change }];
      const put = { kind: 'put', key, value: encodeUploadRow(after) } as const;
      if ((await this.deps.kv.txn({ compares: [unchanged(key, item)], success: [put] })).succeeded) return after;
    }
    return undefined;
  }
}
