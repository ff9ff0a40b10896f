// The downloads of the file client for browsers: verified and resumed. No download waits for its manifest's root with a
// response open, because downloads could occupy all of the browser's few connections to the server.

import { parseHash } from '../../base/digest.js';
import { browserEngine } from '../../lib/blake3/browser-engine.js';
import type { DownloadFileOptions } from '../files/basic-file-client.js';
import { type FileCheck, type NamedManifest, openFileCheck, wantsManifest } from '../files/checked-download.js';
import { DirectRoute, identified } from '../files/direct-route.js';
import { type Download, emptyDownload, pathOf } from '../files/download.js';
import { type FileIdentity, fileIdentity } from '../files/file-identity.js';
import type { FileDetails } from '../files/file-shapes.js';
import { filePath, getCall, isFileId, query } from '../files/http-call.js';
import { checkFileRange, classifyResponse, extractRange, isWhole, rangeHeader } from '../files/requested-range.js';
import { continueDownload, type OpenedDownload } from '../files/resumed-download.js';
import type { FetchCaller } from './fetch-caller.js';

export interface BrowserDownloadsDeps {
  readonly caller: FetchCaller;
  idOf(file: string, signal: AbortSignal | undefined): Promise<string>;
}

type FileResponse = OpenedDownload & FileIdentity;

export class BrowserDownloads {
  readonly #route = new DirectRoute();

  constructor(private readonly deps: BrowserDownloadsDeps) {}

  async begin(file: string, options: DownloadFileOptions): Promise<Download> {
    checkFileRange(options);
    const byId = async () => this.#byId(await this.deps.idOf(file, options.signal), options);
    return isFileId(file) || options.length === 0
      ? byId()
      : this.#route.use(file, (path) => this.#byName(path, options), byId);
  }

  async #byName(path: string, options: DownloadFileOptions): Promise<Download | undefined> {
    const { version, signal } = options;
    const first = await identified(this.#request(path + query({ version }), options, undefined, true));
    if (first === undefined) return undefined;
    if (!isWhole(options) || first.manifest?.inline !== undefined) return this.#read(first, options);
    first.body.destroy();
    const check = await this.#openCheck(first.manifest, signal);
    return this.#read(await this.#request(first.path, options), options, check);
  }

  async #byId(fileId: string, options: DownloadFileOptions): Promise<Download> {
    const { version, signal } = options;
    const path = filePath(fileId);
    if (!isWhole(options) && options.length !== 0)
      return this.#read(await this.#request(path + query({ version }), options), options);
    const info = await this.deps.caller.data<FileDetails>(getCall(`${path}/info${query({ version })}`, signal));
    if (options.length === 0) return emptyDownload();
    const check = await this.#openCheck({ root: parseHash(info.manifest) }, signal);
    return this.#read(await this.#request(pathOf(info), options), options, check);
  }

  #read(first: FileResponse, options: DownloadFileOptions, known?: FileCheck): Promise<Download> {
    const openWhole = async () => {
      const { content, check } = known ?? (await this.#openCheck(first.manifest, options.signal));
      // The check reports a complete response that is too short.
      return { content, check, size: content.size, mayBeShorter: true };
    };
    return continueDownload(first, options, { request: this.#request.bind(this), openWhole });
  }

  #openCheck(manifest: NamedManifest | undefined, signal: AbortSignal | undefined): Promise<FileCheck> {
    return openFileCheck(manifest, { engine: browserEngine, signal, call: (call) => this.deps.caller.call(call) });
  }

  /** Throws `conflict` if the content's ETag differs from `tag`. */
  async #request(
    path: string,
    { start = 0, length, signal }: DownloadFileOptions,
    tag?: string,
    isDirect = false,
  ): Promise<FileResponse> {
    const part = { start, length };
    const headers = isDirect && isWhole(part) ? wantsManifest : rangeHeader(part);
    const response = await this.deps.caller.call({ method: 'GET', path, headers, isIdempotent: !isDirect, signal });
    const header = (name: string) => response.headers.get(name) ?? undefined;
    try {
      const identity = fileIdentity(header, path, tag);
      const isPart = classifyResponse(response.status, header('content-range'), part) === 'part';
      const pieces = isPart ? response.body : extractRange(response.body, part);
      return {
        body: { [Symbol.asyncIterator]: () => pieces[Symbol.asyncIterator](), destroy: response.giveUp },
        ...identity,
      };
    } catch (error) {
      response.giveUp();
      throw error;
    }
  }
}
