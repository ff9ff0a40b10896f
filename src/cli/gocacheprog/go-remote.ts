// The server's side of `cairn gocacheprog`: keys of the `http` gateway (docs/reference/formats.md, "Entries of Go's
// build cache"). No method fails. A download that stalls is one miss, and a refused upload skips one result. After several in a
// row, or any other failure of the server, downloads or uploads stop for the rest of the run.

import { Semaphore } from '../../base/async/semaphore.js';
import type { Clock } from '../../base/clock.js';
import { type CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { commandLimits } from '../../base/limits/command.js';
import { goEntryKey, goOutputKey } from '../../base/names/go-entry.js';
import { failedToConnect } from '../../base/network/failed-to-connect.js';
import { progressOption } from '../../base/network/progress-option.js';
import type { Random } from '../../base/random.js';
import type { HttpCall, StreamedBody } from '../../client/files/http-call.js';
import { HttpCaller, type HttpResponse } from '../../client/files/http-caller.js';
import { piecesOf } from '../../client/files/read-body.js';
import type { Connection } from '../command/connection.js';
import type { GoDirectory, LocalGoEntry } from './go-directory.js';
import { decodeEntry, encodeValues, type GoValue } from './go-values.js';

/** Concurrent uploads, and the uploads that may wait. */
const goUploadsCountMax = 8;
const goQueuedUploadsCountMax = 100_000;
/** The connect timeout, and the idle timeout of an upload, which waits for the server's disk. */
const goConnectMilliseconds = 2000;
const goUploadSilenceMilliseconds = 15_000;
/** Longest wait for uploads when the go command ends. */
const goDrainMillisecondsMax = 120_000;
/** After this many stalled downloads, one after the other, the server counts as failed. */
export const goStallsCountMax = 3;
/** After this many failed uploads, one after the other, uploads stop. */
export const goRefusalsCountMax = 3;

/** No later upload would succeed, or each would make the build wait as long. */
const finalUploadErrors: ReadonlySet<ErrorCode> = new Set([
  'permission_denied',
  'unauthenticated',
  'not_found',
  'timeout',
]);

export interface GoRemoteDeps {
  readonly connection: Connection;
  readonly namespace: string;
  readonly takesUploads: boolean;
  readonly directory: GoDirectory;
  readonly clock: Clock;
  readonly random: Random;
  /** Called at most once about uploads, and once about downloads. */
  warn(message: string): void;
}

export class GoRemote {
  /** Separate, so that uploads never take the connections that a waiting build needs. */
  readonly #downloader: HttpCaller;
  readonly #uploader: HttpCaller;
  readonly #uploads = new Semaphore(goUploadsCountMax);
  #isDownloading = true;
  #isUploading: boolean;
  #isQuiet = false;
  /** Stalled downloads since the last complete response. Concurrent ones count once, since the build waited once. */
  #stallsCount = 0;
  /** Failed uploads since the last success. Concurrent ones count once, since one brief obstacle refuses them all. */
  #refusalsCount = 0;
  #hasWarnedOfUploads = false;

  constructor(private readonly deps: GoRemoteDeps) {
    const caller = (maxConnections: number, timeoutMilliseconds: number) =>
      new HttpCaller(
        {
          ...deps.connection.options,
          addresses: deps.connection.urls,
          // Most runs are too short to measure the link.
          compression: deps.connection.options.compression === 'never' ? 'never' : 'always',
          maxConnections,
          timeoutMilliseconds,
          connectTimeoutMilliseconds: goConnectMilliseconds,
          retryCount: 0,
          retryIntervalMilliseconds: 0,
        },
        deps.clock,
        deps.random,
      );
    this.#downloader = caller(2 * commandLimits.goLookupsCountMax, commandLimits.goDownloadSilenceMilliseconds);
    this.#uploader = caller(goUploadsCountMax, goUploadSilenceMilliseconds);
    this.#isUploading = deps.takesUploads;
  }

  /** Verifies the entry and stores it in the directory. Undefined on a miss or a failure. */
  async download(actionId: string): Promise<LocalGoEntry | undefined> {
    if (!this.#isDownloading) return undefined;
    const stallsBefore = this.#stallsCount;
    const deadline = new AbortController();
    const { signal } = deadline;
    const cancel = this.deps.clock.after(commandLimits.goDownloadMillisecondsMax, () => deadline.abort());
    const headers = this.#downloader.link.compressesResponses ? { 'accept-encoding': 'zstd' } : {};
    let body: HttpResponse['body'] | undefined;
    const read = async (key: string) => {
      body = (
        await call(this.#downloader, { method: 'GET', path: this.#pathOf(key), headers, isIdempotent: true, signal })
      ).body;
      return piecesOf(body, signal);
    };
    try {
      const { entry, output } = await decodeEntry(await read(goEntryKey(actionId)));
      const stored = await this.deps.directory.put(
        actionId,
        entry,
        output ?? (await read(goOutputKey(entry.outputId))),
      );
      this.#stallsCount = 0;
      return stored;
    } catch (error) {
      const code = errorCode(error);
      const reason = signal.aborted ? 'a download is too slow' : this.#reason(error);
      const hasStalled =
        signal.aborted ||
        (code === 'timeout' ? !failedToConnect(error as CairnError) : code === 'unavailable' && body !== undefined);
      if (hasStalled && this.#stallsCount === stallsBefore) this.#stallsCount++;
      if (code === 'not_found') this.#stallsCount = 0;
      // The build replaces a damaged entry.
      else if (code === 'digest_mismatch' || code === 'corrupt') this.#warn(`ignoring a damaged entry: ${reason}`);
      else if (!hasStalled || this.#stallsCount >= goStallsCountMax) {
        this.#warn(`continuing without the server's cache: ${reason}`);
        this.close();
      }
      return undefined;
    } finally {
      body?.destroy();
      cancel();
    }
  }

  /** Uploads in the background. */
  upload(actionId: string, entry: LocalGoEntry): void {
    if (!this.#isUploading) return;
    if (this.#uploads.waitingCount >= goQueuedUploadsCountMax) {
      this.#warnOfUploads('the server is too slow');
      return;
    }
    void this.#uploads.run(async () => {
      if (!this.#isUploading) return;
      const refusalsBefore = this.#refusalsCount;
      try {
        for (const value of encodeValues(actionId, entry)) await this.#put(value);
        this.#refusalsCount = 0;
      } catch (error) {
        const code = errorCode(error);
        // A value that is too large says nothing about the next one.
        if (code !== 'too_large' && this.#refusalsCount === refusalsBefore) this.#refusalsCount++;
        // Developers have read-only tokens on purpose.
        if (this.#isUploading && code !== 'permission_denied') this.#warnOfUploads(this.#reason(error));
        if (finalUploadErrors.has(code) || this.#refusalsCount >= goRefusalsCountMax) this.#isUploading = false;
      }
    });
  }

  /** Waits for the uploads, for a limited time. */
  async drain(): Promise<void> {
    const cancel = this.deps.clock.after(goDrainMillisecondsMax, () => {
      this.#warnOfUploads('the server is too slow');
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

  async #put({ key, size, headers, read }: GoValue): Promise<void> {
    try {
      const { body } = await call(this.#uploader, {
        method: 'PUT',
        path: this.#pathOf(key),
        headers: { 'content-length': size, connection: `keep-alive, ${progressOption}`, ...headers },
        body: read,
        // The server refuses a longer body if it compresses too well.
        partBytes: size <= callLimits.decodedBodyBytesFree ? size : undefined,
        isIdempotent: true,
      });
      body.resume();
    } catch (error) {
      // A write-once namespace keeps its first value.
      if (errorCode(error) !== 'already_exists') throw error;
    }
  }

  #pathOf(key: string): string {
    return `/cache/${this.deps.namespace}/${key}`;
  }

  #reason(error: unknown): string {
    const code = errorCode(error);
    if (code === 'not_found')
      return 'the server must run with --gateway http, and its URL must have no path but the prefix of a proxy';
    const advice = code === 'unauthenticated' ? this.deps.connection.credentialsAdvice : undefined;
    return `${(error as Error).message}${advice === undefined ? '' : `; ${advice}`}`;
  }

  #warnOfUploads(reason: string): void {
    if (!this.#isQuiet && !this.#hasWarnedOfUploads) this.deps.warn(`some results were not uploaded: ${reason}`);
    this.#hasWarnedOfUploads = true;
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
