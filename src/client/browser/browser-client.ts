// The client for browsers.

import type { BlobClientDeps } from '../blob-client.js';
import { ManagingClient } from '../managing-client.js';
import type { FileClient } from './browser-file-client.js';

export class BrowserClient extends ManagingClient {
  readonly #files: FileClient;

  constructor(deps: BlobClientDeps & { readonly files: FileClient }) {
    super(deps);
    this.#files = deps.files;
  }

  /** Returns the client for named files. It has this client's addresses and options, and is closed with it. */
  async files(): Promise<FileClient> {
    return this.#files;
  }

  override close(): void {
    super.close();
    this.#files.close();
  }
}
