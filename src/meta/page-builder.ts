// Builds one page of a range read, up to a limit of keys or bytes.

import { metadataLimits } from '../base/limits/metadata.js';
import type { KeyValue, Page } from './kv.js';

export class PageBuilder {
  readonly #items: KeyValue[] = [];
  #bytes = 0;

  /** `more`: the range has more keys than will be added. */
  constructor(
    private readonly limit: number,
    private more = false,
  ) {}

  get isFull(): boolean {
    return this.#items.length === this.limit || this.#bytes >= metadataLimits.kvPageBytesMax;
  }

  /** If the page is full, drops the item and records that there are more. */
  add(item: KeyValue): void {
    if (this.isFull) {
      this.more = true;
      return;
    }
    this.#items.push(item);
    this.#bytes += item.key.length + item.value.length;
  }

  get hasMore(): boolean {
    return this.more;
  }

  end(): Page {
    return { items: this.#items, more: this.more };
  }
}
