// Remembers every version that the server in this process has ever had, also one that a keep rule removes at once, or whose
// client was killed before it learned of its success.

import { vi } from 'vitest';
import type { BlobHash } from '../../../src/base/digest.js';
import { treeSource } from '../../../src/client/blobs/tree-source.js';
import type { CairnClient } from '../../../src/client/client.js';
import { contentOf, entryOf } from '../../../src/client/sync/directory-base.js';
import { ancestorsOf } from '../../../src/format/tree/tree-item.js';
import { TreeReader } from '../../../src/format/tree/tree-reader.js';
import type { NamedTree } from '../../../src/names/tree/tree-name-rows.js';
import { TreeNames } from '../../../src/names/tree/tree-names.js';
import type { Contents } from './working-copy.js';

/** Extends the server's check of a tree's blobs by a read of that tree. */
type Reading = (tree: BlobHash, checkBlobs: () => Promise<void>) => () => Promise<void>;

export class VersionLedger {
  readonly #versions = new Map<string, Contents>();
  readonly #emptyDirectories = new Map<string, Contents>();
  readonly #contents = new Set<string>();
  readonly #setting = new Set<Promise<unknown>>();
  /** The other maps ignore case, so they would hide these paths. */
  readonly collisions: string[] = [];
  readonly restore: () => void;

  /** `client` may read everything. */
  constructor(private readonly client: CairnClient) {
    const { set, edit } = TreeNames.prototype;
    const observe = this.#observe.bind(this);
    const spies = [
      vi.spyOn(TreeNames.prototype, 'set').mockImplementation(function (this: TreeNames, added, checkBlobs) {
        return observe(
          (reading) => set.call(this, added, reading(added.tree, checkBlobs)),
          (named) => named,
        );
      }),
      vi.spyOn(TreeNames.prototype, 'edit').mockImplementation(function (this: TreeNames, added, derive) {
        return observe(
          (reading) =>
            edit.call(this, added, async (latest) => {
              const derived = await derive(latest);
              return { ...derived, checkBlobs: reading(derived.version.tree, derived.checkBlobs) };
            }),
          ({ named }) => named,
        );
      }),
    ];
    this.restore = () => {
      for (const spy of spies) spy.mockRestore();
    };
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

  /** `version` omits them, but a file in the place of one is a conflict. */
  emptyDirectories(name: string, version: number): Contents | undefined {
    return this.#emptyDirectories.get(`${name}@${version}`);
  }

  #observe<T>(change: (reading: Reading) => Promise<T>, namedOf: (result: T) => NamedTree): Promise<T> {
    const [contents, directories] = [new Map<string, string>(), new Map<string, string>()];
    const setting = change((tree, checkBlobs) => async () => {
      await checkBlobs();
      contents.clear();
      directories.clear();
      const reader = await TreeReader.open(treeSource(this.client), tree);
      const spellings = new Map<string, string>();
      for await (const item of reader.items()) {
        (item.kind === 'directory' ? directories : contents).set(item.path.toLowerCase(), contentOf(entryOf(item)));
        for (const path of [item.path, ...ancestorsOf(item.path)])
          if (spellings.getOrInsert(path.toLowerCase(), path) !== path) this.collisions.push(path);
      }
    }).then((result) => {
      const { name, version } = namedOf(result);
      this.#versions.set(`${name}@${version}`, contents);
      this.#emptyDirectories.set(`${name}@${version}`, directories);
      for (const content of contents.values()) this.#contents.add(content);
      return result;
    });
    this.#setting.add(setting);
    return setting.finally(() => this.#setting.delete(setting));
  }
}
