// The file client for browsers.

import { interruptible } from '../../base/async/interruptible.js';
import { type Bytes, concatBytes } from '../../base/bytes.js';
import { systemClock } from '../../base/clock.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { systemRandom } from '../../base/random.js';
import { wrongType } from '../arguments.js';
import { collect } from '../blobs/collect.js';
import { type ContentInput, sourceArgument } from '../content-argument.js';
import { BasicFileClient, type DownloadFileOptions, type UploadFileOptions } from '../files/basic-file-client.js';
import { consume, type DownloadConsumer } from '../files/download.js';
import type { UploadedFile } from '../files/file-shapes.js';
import { UploadSession } from '../files/upload-session.js';
import { BrowserDownloads } from './browser-downloads.js';
import { type BrowserOptions, FetchCaller } from './fetch-caller.js';

export interface FileClientOptions extends BrowserOptions {
  /** Server URLs. The client fails over to the next one if a server does not respond. */
  readonly addresses: readonly string[];
}

export class FileClient extends BasicFileClient {
  readonly #caller: FetchCaller;
  readonly #downloads: BrowserDownloads;

  /** Throws `invalid_argument` for an invalid address. */
  constructor({ addresses, ...options }: FileClientOptions) {
    const caller = new FetchCaller(addresses, options, systemClock, systemRandom);
    super({
      calls: caller,
      random: systemRandom,
      openSession: (state, sender) => new UploadSession({ calls: caller, sender }, state),
    });
    this.#caller = caller;
    this.#downloads = new BrowserDownloads({ caller, idOf: this.idOf.bind(this) });
  }

  /**
   * Stores bytes, a string (as UTF-8), a `Blob`, or a stream of up to 64 MiB. Up to 1 MiB takes one request. Larger content
   * resumes if the connection breaks.
   */
  async upload(name: string, content: ContentInput, given: UploadFileOptions = {}): Promise<UploadedFile> {
    this.checkUpload(given);
    const isBlob = content instanceof Blob;
    const options = { keepOnCancel: false, contentType: isBlob ? content.type : undefined, ...given };
    if (isBlob && content.size > protocolLimits.smallFileBytesMax)
      return this.uploadStream(name, content.size, content, options);
    const source = sourceArgument(content, 'content');
    const bytes =
      source instanceof Uint8Array
        ? source
        : await this.#caller.pending.run(options.signal, (signal) => gather(interruptible(source, signal)));
    const inSession = () => this.uploadStream(name, bytes.length, bytes, options);
    // `fetch` refuses a view of shared or resizable memory, so it gets a copy.
    return bytes.length > protocolLimits.smallFileBytesMax
      ? inSession()
      : this.uploadSmall(name, new Uint8Array(bytes), options, inSession);
  }

  /** Passes the pieces to `to` as they arrive, and resolves to its result. */
  download<T>(file: string, options: DownloadFileOptions & { readonly to: DownloadConsumer<T> }): Promise<T>;
  /**
   * Returns a file or a range, and resumes if the connection breaks. A whole file is verified against its manifest (`corrupt`
   * on a mismatch). Throws `not_found` if the file or version does not exist, `out_of_range` if `start` is past its end.
   */
  download(file: string, options?: DownloadFileOptions): Promise<Bytes>;
  async download(
    file: string,
    options: DownloadFileOptions & { readonly to?: DownloadConsumer<unknown> } = {},
  ): Promise<unknown> {
    const to = options?.to;
    if (to !== undefined && typeof to !== 'function') throw wrongType('to', 'a function', to);
    const download = await this.#downloads.begin(file, options);
    return to ? consume(download, to) : concatBytes(await consume(download, (pieces) => Array.fromAsync(pieces)));
  }

  /** `download` as a generator. Leaving the loop closes the connection. */
  async *downloadStream(file: string, options: DownloadFileOptions = {}): AsyncGenerator<Uint8Array> {
    const { pieces, destroy } = await this.#downloads.begin(file, options);
    try {
      yield* pieces;
    } finally {
      destroy();
    }
  }

  /** Cancels all calls in flight. */
  close(): void {
    this.#caller.close();
  }
}

function gather(source: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const bytesMax = clientLimits.unnamedSourceBytesMax;
  return collect(source, bytesMax, `the stream exceeds ${bytesMax} bytes: pass a Blob, or use uploadStream`);
}
