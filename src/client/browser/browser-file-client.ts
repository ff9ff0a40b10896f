// Files by name and version, for web pages.

import { concatBytes } from '../../base/bytes.js';
import { systemClock } from '../../base/clock.js';
import { parseHash } from '../../base/digest.js';
import { systemRandom } from '../../base/random.js';
import { browserEngine } from '../../lib/blake3/browser-engine.js';
import { BasicFileClient, type DownloadFileOptions } from '../files/basic-file-client.js';
import { type CheckDeps, manifestNamedBy, openFileCheck, refuseForeignContent } from '../files/checked-download.js';
import type { FileDetails } from '../files/file-shapes.js';
import { filePath, query } from '../files/http-call.js';
import { dataOf } from '../files/read-body.js';
import { cutOut, holdsPart, rangeHeader } from '../files/requested-range.js';
import { UploadSession } from '../files/upload-session.js';
import { type BrowserOptions, type FetchAnswer, FetchCaller } from './fetch-caller.js';

export interface FileClientOptions extends BrowserOptions {
  /** URLs of servers; if one does not answer, the next is asked. */
  readonly addresses: readonly string[];
}

export class FileClient extends BasicFileClient {
  readonly #caller: FetchCaller;

  /** Throws `invalid_argument` for an address that is not valid. */
  constructor({ addresses, ...options }: FileClientOptions) {
    const caller = new FetchCaller(addresses, options, systemClock, systemRandom);
    super({
      calls: caller,
      random: systemRandom,
      openSession: (state, sender) => new UploadSession({ calls: caller, sender }, state),
    });
    this.#caller = caller;
  }

  /** Throws `not_found` if there is no such file or version, `out_of_range` if it ends before the part begins. */
  async download(fileId: string, options?: DownloadFileOptions): Promise<Uint8Array> {
    const pieces: Uint8Array[] = [];
    for await (const piece of this.downloadStream(fileId, options)) pieces.push(piece);
    return concatBytes(pieces);
  }

  /**
   * The bytes as they come, from one response: `unavailable` if it breaks off. A whole file is checked against its manifest:
   * `corrupt` if it differs. A range is not checked.
   */
  async *downloadStream(
    fileId: string,
    { version, start = 0, length, signal }: DownloadFileOptions = {},
  ): AsyncGenerator<Uint8Array> {
    if (length === 0) return;
    if (start === 0 && length === undefined) return yield* this.#downloadWhole(fileId, version, signal);
    const part = { start, length };
    const answer = await this.#get(`${filePath(fileId)}${query({ version })}`, signal, rangeHeader(part));
    try {
      refuseForeignContent((name) => answer.headers.get(name));
      const range = answer.headers.get('content-range') ?? undefined;
      yield* holdsPart(answer.status, range, part) === 'part' ? answer.body : cutOut(answer.body, part);
    } finally {
      answer.giveUp();
    }
  }

  /** Reads the manifest first, because a browser has few connections to a server, and downloads could hold all of them. */
  async *#downloadWhole(
    fileId: string,
    version: number | undefined,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Uint8Array> {
    const deps: CheckDeps = { engine: browserEngine, signal, call: (call) => this.#caller.call(call) };
    const info = await dataOf<FileDetails>(await this.#get(`${filePath(fileId)}/info${query({ version })}`, signal));
    const known =
      info.manifest === undefined ? undefined : await openFileCheck({ root: parseHash(info.manifest) }, deps);
    const answer = await this.#get(`${filePath(fileId)}${query({ version: info.version })}`, signal);
    try {
      const header = (name: string) => answer.headers.get(name);
      refuseForeignContent(header);
      // Servers of version 0.1.0 name the manifest only in the entity tag.
      const check = known ?? (await openFileCheck(manifestNamedBy(header), deps));
      yield* check(answer.body);
    } finally {
      answer.giveUp();
    }
  }

  #get(
    path: string,
    signal: AbortSignal | undefined,
    headers: Readonly<Record<string, string>> = {},
  ): Promise<FetchAnswer> {
    return this.#caller.call({ method: 'GET', path, headers, isIdempotent: true, signal });
  }

  /** Ends all calls under way. */
  close(): void {
    this.#caller.close();
  }
}
