// The snapshots that a node offers to others. Only the newest can be opened; files already open stay readable.

import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import type { FileSystem, OpenFile } from '../../lib/log/file-system.js';
import type { SnapshotFile } from './snapshot-file.js';

export interface OpenSnapshot {
  readonly snapshot: SnapshotFile;
  readonly file: OpenFile;
}

export class SnapshotStore {
  #newest: { readonly index: number; readonly snapshot: SnapshotFile } | undefined;
  #pathsCount = 0;

  private constructor(
    private readonly fs: FileSystem,
    private readonly directory: string,
  ) {}

  /** Deletes any files from an earlier process, which this process has not offered to any node. */
  static async open(fs: FileSystem, directory: string): Promise<SnapshotStore> {
    await fs.makeDirectory(directory);
    for (const name of await fs.list(directory)) await fs.remove(join(directory, name));
    return new SnapshotStore(fs, directory);
  }

  /** An unused path for a snapshot that this node takes or fetches. Two snapshots at one index may differ in their bytes. */
  newPath(index: number): string {
    return join(this.directory, `${index}-${++this.#pathsCount}.snapshot`);
  }

  /** Replaces the previous snapshot. Readers that have its file open are unaffected. */
  put(index: number, snapshot: SnapshotFile): void {
    const before = this.#newest;
    this.#newest = { index, snapshot };
    if (before !== undefined) void this.fs.remove(before.snapshot.path).catch(() => {});
  }

  /** Throws `not_found` if this is not the newest snapshot; the leader will offer that one. The caller closes the file. */
  async openSnapshot(index: number): Promise<OpenSnapshot> {
    const newest = this.#newest;
    const file = newest?.index === index ? await this.fs.open(newest.snapshot.path, 'read') : undefined;
    if (newest === undefined || file === undefined) {
      throw new CairnError('not_found', `no snapshot at index ${index}`);
    }
    return { snapshot: newest.snapshot, file };
  }
}
