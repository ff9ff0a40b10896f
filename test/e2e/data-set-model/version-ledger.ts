// Remembers every version that the server in this process has ever had, also one that a keep rule removes at once, or whose
// client was killed before it learned of its success.

import { vi } from 'vitest';
import { treeSource } from '../../../src/client/blobs/tree-source.js';
import { contentOf } from '../../../src/client/checkout/checkout-record.js';
import type { CairnClient } from '../../../src/client/client.js';
import { TreeReader } from '../../../src/format/tree/tree-reader.js';
import { TreeNames } from '../../../src/names/tree/tree-names.js';
import type { Contents } from './working-copy.js';

export class VersionLedger {
  readonly #versions = new Map<string, Contents>();
  readonly #contents = new Set<string>();
  readonly #setting = new Set<Promise<unknown>>();
  readonly restore: () => void;

  /** `client` may read everything. */
  constructor(private readonly client: CairnClient) {
    const set = TreeNames.prototype.set;
    const observe = this.#observe.bind(this);
    const spy = vi.spyOn(TreeNames.prototype, 'set').mockImplementation(function (this: TreeNames, ...request) {
      return observe(set.bind(this), ...request);
    });
    this.restore = () => spy.mockRestore();
  }

  /** Resolves once the server has finished the changes that it has begun. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#setting);
  }

  hasHad(content: string): boolean {
    return this.#contents.has(content);
  }

  version(name: string, version: number): Contents | undefined {
    return this.#versions.get(`${name}@${version}`);
  }

  #observe(set: TreeNames['set'], ...[added, checkBlobs]: Parameters<TreeNames['set']>): ReturnType<TreeNames['set']> {
    const contents = new Map<string, string>();
    const checkAndRead = async () => {
      await checkBlobs();
      const reader = await TreeReader.open(treeSource(this.client), added.tree);
      for await (const item of reader.items()) if (item.kind !== 'directory') contents.set(item.path, contentOf(item));
    };
    const setting = set(added, checkAndRead).then((named) => {
      this.#versions.set(`${named.name}@${named.version}`, contents);
      for (const content of contents.values()) this.#contents.add(content);
      return named;
    });
    this.#setting.add(setting);
    return setting.finally(() => this.#setting.delete(setting));
  }
}
