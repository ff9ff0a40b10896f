// Uploads of unknown size, whose completion chooses some of their numbered parts, as in S3. Their row is that of a session, so
// `UploadSessions` creates, lists, aborts and expires them. They have no offset and no tail.

import { NameLocks } from '../../../base/async/name-locks.js';
import { errorCode } from '../../../base/errors.js';
import type { Manifest } from '../../../format/chunk/manifest-builder.js';
import type { FileCatalog } from '../file-catalog.js';
import { manifestsReferrer } from '../file-roots.js';
import { refuseMissingChunks } from '../missing-chunks.js';
import type { NamedFilesDeps } from '../named-files.js';
import type { PartRow, UploadRow } from '../upload-rows.js';
import type { Condition } from '../version-adder.js';
import { joinParts, readPart, seamBytesOf } from './join-parts.js';
import {
  type NewPart,
  type NumberedPartSink,
  NumberedParts,
  type PartsPage,
  readParts,
  readUploadInParts,
  refuseLostParts,
} from './numbered-parts.js';
import { withResumedWriter } from './receive-part.js';
import { isDiskFull, type SessionDisk } from './session-disk.js';
import type { CompletedUpload, UploadCompleter } from './upload-completer.js';
import type { UploadIndex } from './upload-index.js';
import type { HeldUpload, UploadWriter } from './upload-writer.js';

export interface MultipartUploadsDeps extends NamedFilesDeps {
  readonly catalog: FileCatalog;
  readonly index: UploadIndex;
  readonly completer: UploadCompleter;
  readonly disk?: SessionDisk | undefined;
  abort(uploadId: string): Promise<void>;
  /** Runs the work with the session's lease. */
  working<T>(uploadId: string, work: () => Promise<T>): Promise<T>;
  openWriter(held: HeldUpload): Promise<UploadWriter>;
  /** Throws once the server is stopping. */
  checkOpen(): void;
}

export interface PartsChoice extends Pick<NewPart, 'name'> {
  /** Identifies the choice. Only a retry with the same one gets the result of an earlier completion. */
  readonly id: string;
  /** Returns the parts of the file, in order. If it throws, nothing is changed. `read` yields the bytes of a part. */
  select(stored: readonly PartRow[], read: (part: PartRow) => AsyncIterable<Uint8Array>): Promise<readonly PartRow[]>;
}

/** A session of another name, or one without numbered parts, counts as missing. */
export class MultipartUploads {
  readonly #parts: NumberedParts;
  readonly #completions = new NameLocks();

  constructor(private readonly deps: MultipartUploadsDeps) {
    this.#parts = new NumberedParts(deps);
  }

  /** See `NumberedParts.begin`. */
  beginPart(part: NewPart): Promise<NumberedPartSink> {
    return this.#parts.begin(part);
  }

  /** See `NumberedParts.page`. */
  partsOf(uploadId: string, name: string, after: number, limit: number): Promise<PartsPage> {
    return this.#parts.page(uploadId, name, after, limit);
  }

  /** See `UploadIndex.byName`. */
  async *list(prefixes: readonly string[], matches: (name: string) => boolean): AsyncGenerator<UploadRow> {
    for await (const { row } of this.deps.index.byName(prefixes, matches)) if (row.partsCount !== undefined) yield row;
  }

  async abort(uploadId: string, name: string): Promise<void> {
    await readUploadInParts(this.deps.kv, uploadId, name);
    await this.deps.abort(uploadId);
  }

  /** Like `UploadSessions.complete`. After a failure, the upload has all its parts, and nothing else. */
  complete(uploadId: string, choice: PartsChoice, when?: Condition): Promise<CompletedUpload> {
    const { completer, working } = this.deps;
    const complete = () =>
      completer.once(uploadId, { partsId: choice.id }, () => this.#complete(uploadId, choice, when));
    // Joining parts takes seconds. A client whose retry is refused meanwhile gives up, although its file is stored.
    return this.#completions.hold(uploadId, () => working(uploadId, complete));
  }

  async #complete(uploadId: string, choice: PartsChoice, when: Condition | undefined): Promise<CompletedUpload> {
    const { kv, store, retention, catalog, completer, disk } = this.deps;
    const held = await readUploadInParts(kv, uploadId, choice.name);
    const { name, ifExists, chunking } = held.row;
    const stored = await readParts(kv, uploadId);
    const parts = await choice.select(stored, (part) => readPart(this.deps, part));
    await catalog.checkNew({ name, when, ifExists });
    const commit = async (manifest: Manifest) => {
      const { deletedCount } = retention;
      await refuseMissingChunks(store, manifest);
      return completer.commit(held, manifest, { when, deletedCount, partsId: choice.id });
    };
    // Cutting the seams again takes space until the old chunks are gone. Without that space, the file keeps the parts' chunks.
    const recuts = (await disk?.canHold(seamBytesOf(parts, chunking))) ?? true;
    const completed = await this.#join(held, parts, recuts, commit).catch((error: unknown) =>
      recuts && isDiskFull(error) ? this.#join(held, parts, false, commit) : Promise.reject(error),
    );
    const roots = stored.map(({ manifest }) => manifest.root);
    // A part's manifest lies beside its last chunks.
    if (parts.length > 1) await disk?.expectGarbageBeside(roots);
    retention.release(manifestsReferrer(store, roots));
    return completed;
  }

  async #join(
    held: HeldUpload,
    parts: readonly PartRow[],
    recuts: boolean,
    commit: (manifest: Manifest) => Promise<CompletedUpload>,
  ): Promise<CompletedUpload> {
    const { store, budget, openWriter } = this.deps;
    const sink = await openWriter(held);
    try {
      const manifest = await withResumedWriter(sink, budget, async (writer) => {
        await joinParts(this.deps, writer, parts, recuts).catch(async (error: unknown) => {
          if (['conflict', 'corrupt'].includes(errorCode(error))) await refuseLostParts(store, parts);
          throw error;
        });
        return sink.finish(await writer.finish());
      });
      return await commit(manifest);
    } catch (error) {
      // No row references the chunks that the join has written, and they may be what has filled the disk.
      sink.releaseChunks();
      if (isDiskFull(error)) this.deps.disk?.forgetFreeSpace();
      throw error;
    } finally {
      await sink.close();
    }
  }
}
