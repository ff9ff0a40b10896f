// The server's side of `cairn gocacheprog`: one key of the `http` gateway per action, whose value is the entry followed
// by the output (docs/reference/formats.md, "Entries of Go's build cache"). No method fails. An entry that stalls is one
// miss. After several in a row, or any other failure of the server, downloads or uploads stop for the rest of the run.

import { createReadStream } from 'node:fs';
import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { failedToConnect } from '../../base/failed-to-connect.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';
import type { HttpCall, StreamedBody } from '../../client/files/http-call.js';
import { HttpCaller, type HttpResponse } from '../../client/files/http-caller.js';
import { piecesOf } from '../../client/files/read-body.js';
import type { Connection } from '../command/connection.js';
import type { GoDirectory, GoEntry, LocalGoEntry } from './go-directory.js';

export interface GoRemoteDeps {
  readonly connection: Connection;
  readonly namespace: string;
  readonly takesUploads: boolean;
  readonly directory: GoDirectory;
  readonly clock: Clock;
  readonly random: Random;
  /** Called at most once. */
  warn(message: string): void;
}

const headerBytes = 40;

export class GoRemote {
  /** Separate, so that uploads never take the connections that a waiting build needs. */
  readonly #downloader: HttpCaller;
  readonly #uploader: HttpCaller;
  readonly #uploads = new Semaphore(limits.goUploadsCountMax);
  #isDownloading = true;
  #isUploading: boolean;
  #isQuiet = false;
  /** Stalled downloads since the last complete response. Concurrent ones count once, since the build waited once. */
  #stallsCount = 0;

  constructor(private readonly deps: GoRemoteDeps) {
    const caller = (maxConnections: number, timeoutMilliseconds: number) =>
      new HttpCaller(
        {
          ...deps.connection.options,
          addresses: deps.connection.urls,
          maxConnections,
          timeoutMilliseconds,
          connectTimeoutMilliseconds: limits.goConnectMilliseconds,
          retryCount: 0,
          retryIntervalMilliseconds: 0,
        },
        deps.clock,
        deps.random,
      );
    this.#downloader = caller(limits.goLookupsCountMax, limits.goDownloadSilenceMilliseconds);
    this.#uploader = caller(limits.goUploadsCountMax, limits.goUploadSilenceMilliseconds);
    this.#isUploading = deps.takesUploads;
  }

  /** Verifies the entry and stores it in the directory. Undefined on a miss or a failure. */
  async download(actionId: string): Promise<LocalGoEntry | undefined> {
    if (!this.#isDownloading) return undefined;
    const stallsBefore = this.#stallsCount;
    const deadline = new AbortController();
    const { signal } = deadline;
    const cancel = this.deps.clock.after(limits.goDownloadMillisecondsMax, () => deadline.abort());
    let hasResponse = false;
    try {
      const { body } = await call(this.#downloader, {
        method: 'GET',
        path: this.#pathOf(actionId),
        isIdempotent: true,
        signal,
      });
      hasResponse = true;
      try {
        const { entry, output } = await decodeValue(piecesOf(body, signal));
        const stored = await this.deps.directory.put(actionId, entry, output);
        this.#stallsCount = 0;
        return stored;
      } finally {
        body.destroy();
      }
    } catch (error) {
      const code = errorCode(error);
      const reason = signal.aborted ? 'a download is too slow' : this.#reason(error);
      const hasStalled =
        signal.aborted ||
        (hasResponse ? code === 'unavailable' : code === 'timeout' && !failedToConnect(error as CairnError));
      if (hasStalled && this.#stallsCount === stallsBefore) this.#stallsCount++;
      if (code === 'not_found') this.#stallsCount = 0;
      // The build replaces a damaged entry.
      else if (code === 'digest_mismatch' || code === 'corrupt') this.#warn(`ignoring a damaged entry: ${reason}`);
      else if (!hasStalled || this.#stallsCount >= limits.goStallsCountMax) {
        this.#warn(`continuing without the server's cache: ${reason}`);
        this.close();
      }
      return undefined;
    } finally {
      cancel();
    }
  }

  /** Uploads in the background. */
  upload(actionId: string, entry: LocalGoEntry): void {
    if (!this.#isUploading) return;
    if (this.#uploads.waitingCount >= limits.goQueuedUploadsCountMax) {
      this.#warn('some results were not uploaded: the server is too slow');
      return;
    }
    void this.#uploads.run(async () => {
      if (!this.#isUploading) return;
      try {
        const { body } = await call(this.#uploader, {
          method: 'PUT',
          path: this.#pathOf(actionId),
          headers: { 'content-length': headerBytes + entry.size },
          body: () => encodeValue(entry),
          isIdempotent: true,
        });
        body.resume();
      } catch (error) {
        // Developers have read-only tokens on purpose.
        const isExpected = !this.#isUploading || errorCode(error) === 'permission_denied';
        this.#isUploading = false;
        if (!isExpected) this.#warn(`no longer uploading results: ${this.#reason(error)}`);
      }
    });
  }

  /** Waits for the uploads, for a limited time. */
  async drain(): Promise<void> {
    const cancel = this.deps.clock.after(limits.goDrainMillisecondsMax, () => {
      this.#warn('some results were not uploaded: the server is too slow');
      this.close();
    });
    await this.#uploads.settled();
    cancel();
  }

  /** Cancels all transfers. */
  close(): void {
    this.#isDownloading = this.#isUploading = false;
    this.#isQuiet = true;
    this.#downloader.close();
    this.#uploader.close();
  }

  #pathOf(actionId: string): string {
    return `/cache/${this.deps.namespace}/${actionId}`;
  }

  #reason(error: unknown): string {
    const code = errorCode(error);
    if (code === 'not_found')
      return 'the server must run with --gateway http, and its URL must have no path but the prefix of a proxy';
    const advice = code === 'unauthenticated' ? this.deps.connection.credentialsAdvice : undefined;
    return `${(error as Error).message}${advice === undefined ? '' : `; ${advice}`}`;
  }

  #warn(message: string): void {
    if (!this.#isQuiet) this.deps.warn(message);
    this.#isQuiet = true;
  }
}

/** Retries once after a reset, since the server may have closed an idle connection. A timeout is final. */
function call(caller: HttpCaller, request: HttpCall<StreamedBody>): Promise<HttpResponse> {
  return caller.call(request).catch((error: CairnError) => {
    if (error.code !== 'unavailable' || failedToConnect(error)) throw error;
    return caller.call(request);
  });
}

async function* encodeValue({ outputId, createdAt, path }: LocalGoEntry): AsyncGenerator<Uint8Array> {
  const header = Buffer.alloc(headerBytes);
  header.write(outputId, 'hex');
  header.writeUIntLE(createdAt, 32, 6);
  yield header;
  try {
    yield* createReadStream(path);
  } catch (cause) {
    throw new CairnError('storage', `${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
}

async function decodeValue(
  pieces: AsyncGenerator<Uint8Array>,
): Promise<{ entry: GoEntry; output: AsyncIterable<Uint8Array> }> {
  let start = Buffer.alloc(0);
  while (start.length < headerBytes) {
    const { value } = await pieces.next();
    if (value === undefined) throw new CairnError('corrupt', `it has only ${start.length} bytes`);
    start = Buffer.concat([start, value]);
  }
  async function* output() {
    yield start.subarray(headerBytes);
    yield* pieces;
  }
  return { entry: { outputId: start.toString('hex', 0, 32), createdAt: start.readUIntLE(32, 6) }, output: output() };
}
