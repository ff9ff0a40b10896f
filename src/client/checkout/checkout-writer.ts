// Downloads the files of a checkout. Small files are fetched in batches and written by worker threads; large ones are
// streamed by `LargeFiles`. Content is verified against its digest before the file is renamed
// into place. The bytes in flight are bounded.
//
// A per-file error fails only that file. Other errors (connection lost, disk full) abort the checkout.

import { TaskGroup } from '../../base/async/task-group.js';
import { type Digest, formatHash, hashHex } from '../../base/digest.js';
import { CairnError, type ErrorCode, lostContent, withMessage } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { mib } from '../../base/units.js';
import type { FileItem } from '../../format/tree/tree-item.js';
import type { FileStats } from '../local/file-stats.js';
import { unwritable } from '../local/unwritable.js';
import { TransferGroup } from '../transport/transfer-group.js';
import type { NewFile } from './entry-worker.js';
import type { EntryWorkers } from './entry-workers.js';
import { LargeFiles, type LargeFilesDeps, type PendingFile } from './large-files.js';
import { RepeatedBlobs } from './repeated-blobs.js';

/** Blobs and bytes per BatchRead of a checkout. A batch is full when it reaches either. */
const checkoutBatchCountMax = 512;
const checkoutBatchBytesMax = mib;

export interface CheckoutWriterDeps extends LargeFilesDeps {
  readonly workers: EntryWorkers;
  /** The largest number of concurrent transfers. */
  readonly concurrency: number;
  /** Gets the result of `placedStats`. */
  onPlaced(file: PendingFile, stats: FileStats | undefined): void;
  onFailed(item: FileItem, error: CairnError): void;
}

interface SameContent {
  readonly digest: Digest;
  readonly files: PendingFile[];
}

const perFileErrors: ReadonlySet<ErrorCode> = new Set([
  'not_found',
  'corrupt',
  'failed_precondition',
  'invalid_argument',
]);

export class CheckoutWriter {
  readonly #transfers: TransferGroup;
  /** Batches being written by worker threads. A transfer keeps its slot until its batch gets one here. */
  readonly #placing: TaskGroup;
  readonly #large: LargeFiles;
  readonly #small: RepeatedBlobs;
  #batch = new Map<string, SameContent>();
  #batchBytes = 0;
  #batchFiles = 0;

  constructor(private readonly deps: CheckoutWriterDeps) {
    this.#transfers = new TransferGroup(deps.concurrency);
    this.#placing = new TaskGroup(deps.workers.threads + 1);
    this.#large = new LargeFiles(deps);
    this.#small = new RepeatedBlobs(
      (digests) => deps.client.readBatch(digests, { signal: deps.signal }),
      deps.isRepeated,
    );
  }

  /** Whether a file that was added continues the temporary file with this name. */
  resumes(name: string): boolean {
    return this.#large.resumes(name);
  }

  /** Applies backpressure, and releases the file's directory when it is done. Rejects with the error that aborted the checkout. */
  async add(wanted: PendingFile): Promise<void> {
    const { digest } = wanted.item;
    if (digest.size > clientLimits.batchedBlobBytesMax) {
      await this.#transfers.start(() => this.#stream(wanted), digest.size);
      return;
    }
    const key = `${hashHex(digest.hash)} ${digest.size}`;
    const equals = this.#batch.get(key);
    if (equals === undefined) {
      if (this.#batchBytes + digest.size > checkoutBatchBytesMax) await this.#startBatch();
      this.#batch.set(key, { digest, files: [wanted] });
      this.#batchBytes += digest.size;
    } else equals.files.push(wanted);
    if (++this.#batchFiles >= checkoutBatchCountMax) await this.#startBatch();
  }

  /** Resolves when everything that was added is done. */
  async flush(): Promise<void> {
    try {
      await this.#startBatch();
    } finally {
      try {
        await this.#transfers.drain();
      } finally {
        await this.#placing.drain();
      }
    }
  }

  async #startBatch(): Promise<void> {
    const batch = [...this.#batch.values()];
    this.#batch = new Map();
    this.#batchBytes = 0;
    this.#batchFiles = 0;
    if (batch.length > 0) await this.#transfers.start(() => this.#fetchBatch(batch));
  }

  async #fetchBatch(batch: readonly SameContent[]): Promise<void> {
    const blobs = await this.#fetch(batch);
    await this.#placing.start(() => this.#placeBatch(batch, blobs));
  }

  async #placeBatch(batch: readonly SameContent[], blobs: readonly (Uint8Array | undefined)[]): Promise<void> {
    const found = batch.filter((_, i) => blobs[i] !== undefined);
    const bytes = new Uint8Array(found.reduce((sum, { digest }) => sum + digest.size, 0));
    const files: NewFile[] = [];
    const wanted: PendingFile[] = [];
    let at = 0;
    for (const [i, equals] of batch.entries()) {
      const blob = blobs[i];
      if (blob === undefined) continue;
      bytes.set(blob, at);
      for (const file of equals.files) {
        const { item, directory, name, replaces } = file;
        if (!this.#makeWritable(file)) continue;
        const { executable, readonly, modifiedAt } = item;
        const path = formatPath(item.path);
        const where = { directory: directory.path, name, path, replaces };
        files.push({ ...where, executable, readonly, modifiedAt, start: at, end: at + blob.length });
        wanted.push(file);
      }
      at += blob.length;
    }
    if (this.deps.signal.aborted) throw new CairnError('canceled', 'canceled');
    for (const [i, placed] of (await this.deps.workers.place({ files, bytes })).entries()) {
      if (placed === undefined || 'inode' in placed) this.#placed(wanted[i]!, placed);
      else this.#fail(wanted[i]!, new CairnError(placed.code, placed.message));
    }
  }

  /** Returns the verified bytes of each blob, or undefined where its files were reported as failed. */
  async #fetch(batch: readonly SameContent[]): Promise<(Uint8Array | undefined)[]> {
    try {
      const digests = batch.map(({ digest }) => digest);
      const blobs = await this.#small.read(digests);
      for (const [i, blob] of blobs.entries())
        if (blob === undefined) this.#failEquals(batch[i]!, absent(batch[i]!.digest));
      return blobs;
    } catch (error) {
      if (!(error instanceof CairnError) || !perFileErrors.has(error.code)) throw error;
      if (batch.length === 1) {
        this.#failEquals(batch[0]!, error);
        return [undefined];
      }
      // Retry the blobs individually, so that one damaged blob does not fail the others.
      const blobs: (Uint8Array | undefined)[] = [];
      for (const equals of batch) blobs.push(...(await this.#fetch([equals])));
      return blobs;
    }
  }

  async #stream(wanted: PendingFile): Promise<void> {
    const { item } = wanted;
    if (!this.#makeWritable(wanted)) return;
    let ofServer: CairnError | undefined;
    const explain = (error: CairnError) => {
      ofServer = unfetched(item, error);
      return ofServer;
    };
    try {
      this.#placed(wanted, await this.#large.write(wanted, explain));
    } catch (error) {
      if (this.deps.signal.aborted) throw new CairnError('canceled', 'canceled');
      this.#fail(wanted, ofServer ?? unwritable(formatPath(item.path), error));
    }
  }

  #makeWritable(wanted: PendingFile): boolean {
    try {
      wanted.directory.makeWritable();
      return true;
    } catch (error) {
      this.#fail(wanted, unwritable(formatPath(wanted.item.path), error));
      return false;
    }
  }

  #placed(file: PendingFile, stats: FileStats | undefined): void {
    this.deps.onPlaced(file, stats);
    file.directory.release();
  }

  #failEquals({ files }: SameContent, error: CairnError): void {
    for (const file of files) this.#fail(file, unfetched(file.item, error));
  }

  /** Reports a per-file error, and throws any other. */
  #fail({ item, directory }: PendingFile, error: CairnError): void {
    directory.release();
    if (!perFileErrors.has(error.code)) throw error;
    this.deps.onFailed(item, error);
  }
}

/** Adds the file's path to a server error. */
function unfetched({ path }: FileItem, cause: CairnError): CairnError {
  const message = `cannot fetch ${formatPath(path)}: ${cause.message}`;
  return cause.code === 'not_found' ? lostContent(message, { cause }) : withMessage(cause, message);
}

function absent({ hash }: Digest): CairnError {
  return new CairnError('not_found', `there is no blob ${formatHash(hash)}`);
}
