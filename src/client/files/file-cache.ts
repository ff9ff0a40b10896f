// An LRU cache of file details. Callers must revalidate an entry with the server by its ETag.

export class FileCache<Info> {
  readonly #entries = new Map<string, { readonly etag: string; readonly info: Info }>();
  readonly #size: number;

  /** Keeps at most `size` entries; 0 keeps none. */
  constructor(size: number) {
    this.#size = size;
  }

  get(fileId: string): { readonly etag: string; readonly info: Info } | undefined {
    const entry = this.#entries.get(fileId);
    if (entry !== undefined) this.#put(fileId, entry);
    return entry;
  }

  put(fileId: string, etag: string, info: Info): void {
    if (this.#size === 0) return;
    this.#put(fileId, { etag, info });
    if (this.#entries.size > this.#size) this.#entries.delete(this.#entries.keys().next().value!);
  }

  delete(fileId: string): void {
    this.#entries.delete(fileId);
  }

  #put(fileId: string, entry: { readonly etag: string; readonly info: Info }): void {
    this.#entries.delete(fileId);
    this.#entries.set(fileId, entry);
  }
}
