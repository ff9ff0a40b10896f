// The file client for browsers.

import { type Bytes, concatBytes } from '../../base/bytes.js';
import { systemClock } from '../../base/clock.js';
import { parseHash } from '../../base/digest.js';
import { systemRandom } from '../../base/random.js';
import { browserEngine } from '../../lib/blake3/browser-engine.js';
import { checkRangeOptions } from '../arguments.js';
import { BasicFileClient, type DownloadFileOptions } from '../files/basic-file-client.js';
import { type CheckDeps, manifestNamedBy, openFileCheck, refuseForeignContent } from '../files/checked-download.js';
import type { FileDetails } from '../files/file-shapes.js';
import { filePath, query } from '../files/http-call.js';
import { dataOf } from '../files/read-body.js';
import { classifyResponse, extractRange, rangeHeader } from '../files/requested-range.js';
import { UploadSession } from '../files/upload-session.js';
import { type BrowserOptions, FetchCaller, type FetchResponse } from './fetch-caller.js';

export interface FileClientOptions extends BrowserOptions {
  /** Server URLs. The client fails over to the next one if a server does not respond. */
  readonly addresses: readonly string[];
}

export class FileClient extends BasicFileClient {
  readonly #caller: FetchCaller;

  /** Throws `invalid_argument` for an invalid address. */
  constructor({ addresses, ...options }: FileClientOptions) {
    const caller = new FetchCaller(addresses, options, systemClock, systemRandom);
    super({
      calls: caller,
      random: systemRandom,
      openSession: (state, sender) => new UploadSession({ calls: caller, sender }, state),
    });
    this.#caller = caller;
  }

  /** Throws `not_found` if the file or version does not exist, `out_of_range` if `start` is past its end. */
  async download(file: string, options?: DownloadFileOptions): Promise<Bytes> {
    const pieces: Uint8Array[] = [];
    for await (const piece of this.downloadStream(file, options)) pieces.push(piece);
    return concatBytes(pieces) as Bytes;
  }

  /**
   * Streams the content from a single response, and throws `unavailable` if that is interrupted. A whole file is
   * verified against its manifest (`corrupt` on a mismatch). A range is not verified.
   */
  async *downloadStream(file: string, options: DownloadFileOptions = {}): AsyncGenerator<Uint8Array> {
    checkRangeOptions(options);
    const { version, start = 0, length, signal } = options;
    if (length === 0) return;
    const fileId = await this.idOf(file, signal);
    if (start === 0 && length === undefined) return yield* this.#downloadWhole(fileId, version, signal);
    const part = { start, length };
    const response = await this.#get(`${filePath(fileId)}${query({ version })}`, signal, rangeHeader(part));
    try {
      refuseForeignContent((name) => response.headers.get(name));
      const range = response.headers.get('content-range') ?? undefined;
      yield* classifyResponse(response.status, range, part) === 'part'
        ? response.body
        : extractRange(response.body, part);
    } finally {
      response.giveUp();
    }
  }

  /** Reads the manifest first, because downloads could occupy all of the browser's few connections to the server. */
  async *#downloadWhole(
    fileId: string,
    version: number | undefined,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Uint8Array> {
    const deps: CheckDeps = { engine: browserEngine, signal, call: (call) => this.#caller.call(call) };
    const info = await dataOf<FileDetails>(await this.#get(`${filePath(fileId)}/info${query({ version })}`, signal));
    const known =
      info.manifest === undefined ? undefined : await openFileCheck({ root: parseHash(info.manifest) }, deps);
    const response = await this.#get(`${filePath(fileId)}${query({ version: info.version })}`, signal);
    try {
      const header = (name: string) => response.headers.get(name);
      refuseForeignContent(header);
      // Servers of version 0.1.0 name the manifest only in the entity tag.
      const check = known ?? (await openFileCheck(manifestNamedBy(header), deps));
      yield* check(response.body);
    } finally {
      response.giveUp();
    }
  }

  #get(
    path: string,
    signal: AbortSignal | undefined,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<FetchResponse> {
    return this.#caller.call({ method: 'GET', path, headers, isIdempotent: true, signal });
  }

  /** Cancels all calls in flight. */
  close(): void {
    this.#caller.close();
  }
}
