// Takes LevelDB's place on a simulated disk: a directory with a write-ahead log, whose batches are atomic and synced.

import { join } from 'node:path';
import type { FileSystem, OpenFile } from '../../../src/lib/log/file-system.js';
import type { RowChange } from '../../../src/meta/row-db.js';
import { MemoryRowDb } from '../../support/metadata/memory-row-db.js';

const toHex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');

export class FileRowDb extends MemoryRowDb {
  #end = 0;

  private constructor(private readonly file: OpenFile) {
    super();
  }

  static async open(fs: FileSystem, directory: string): Promise<FileRowDb> {
    const path = join(directory, 'log');
    let file = await fs.open(path, 'write');
    if (file === undefined) {
      await fs.makeDirectory(directory);
      file = await fs.create(path);
      await fs.syncDirectory(directory);
    }
    const db = new FileRowDb(file);
    await db.#replay();
    return db;
  }

  /** Each batch is a line. A torn one lacks its end, or has sectors of zeros. */
  async #replay(): Promise<void> {
    const bytes = Buffer.alloc(await this.file.size());
    await this.file.read(bytes, 0);
    for (const [line] of bytes.toString().matchAll(/[ -~]+\n/gy)) {
      const rows = JSON.parse(line) as { key: string; value?: string }[];
      await super.write(
        rows.map(({ key, value }) => ({
          key: Buffer.from(key, 'hex'),
          value: value === undefined ? undefined : Buffer.from(value, 'hex'),
        })),
      );
      this.#end += line.length;
    }
    if (this.#end === bytes.length) return;
    await this.file.truncate(this.#end);
    await this.file.sync();
  }

  override async write(changes: readonly RowChange[]): Promise<void> {
    const rows = changes.map(({ key, value }) => ({ key: toHex(key), value: value && toHex(value) }));
    const line = Buffer.from(`${JSON.stringify(rows)}\n`);
    this.#end += line.length;
    await this.file.write([line], this.#end - line.length);
    await this.file.sync();
    await super.write(changes);
  }

  override async close(): Promise<void> {
    await super.close();
    await this.file.close();
  }
}
