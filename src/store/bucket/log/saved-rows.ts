// What a node knows of the blobs when it stops, kept on its own disk, so that its next start reads only the objects that have come since.
// Three things belong together: the rows in memory, the index, and the list of the objects that the rows point into. They are used
// once, and only if the metadata still has all that they were made from. That is so if it has a change that came after them.

import { join } from 'node:path';
import { CairnError } from '../../../base/errors.js';
import { crc32Text } from '../../../base/node/crc32.js';
import type { FileSystem } from '../../../lib/log/file-system.js';
import { replaceFile } from '../../../lib/log/replace-file.js';
import type { KvStore } from '../../../meta/kv.js';
import type { Catalog } from '../../cas/rows/catalog.js';
import type { IndexDb, IndexHome } from '../../cas/rows/index-db.js';
import { MemoryRows, sharesOf } from '../../cas/rows/memory-rows.js';
import type { SegmentUsage } from '../../cas/rows/segment-usage.js';
import { loadTable, saveTable } from '../../cas/rows/table-file.js';
import { decodeNumber, lastChangeKey } from '../format/commit-log-rows.js';
import type { LogObject } from './object-rows.js';

export interface KnownRows {
  readonly memory: MemoryRows;
  readonly index: IndexDb;
  readonly usage: SegmentUsage;
  readonly objects: readonly LogObject[];
  /** They are as they were at this revision. */
  readonly revision: number;
}

/** The file that lists the objects. */
interface Manifest {
  readonly revision: number;
  readonly session: string;
  /** The number of a change of the session that came later. */
  readonly change: number;
  readonly objects: readonly LogObject[];
}

export interface SavedRowsDeps {
  readonly fs: FileSystem;
  readonly directory: string;
  readonly index: IndexHome;
  /** As in `LocalStoreOptions`. */
  readonly indexMemoryBytes: number;
}

export class SavedRows {
  readonly #deps: SavedRowsDeps;
  readonly #manifestPath: string;
  readonly #tablePath: string;

  constructor(deps: SavedRowsDeps) {
    this.#deps = deps;
    this.#manifestPath = join(deps.directory, 'objects');
    this.#tablePath = join(deps.directory, 'table');
  }

  /** Undefined if there are none that can be used. */
  async take(kv: Pick<KvStore, 'get'>): Promise<KnownRows | undefined> {
    const manifest = await this.#takeManifest();
    if (manifest === undefined) return undefined;
    const { session, change, objects, revision } = manifest;
    const last = await kv.get(lastChangeKey(session));
    if (last === undefined || decodeNumber(last.value) < change || last.revision < revision) return undefined;
    const rows = await this.#load(revision).catch((error: unknown) => {
      if (!(error instanceof CairnError)) throw error;
      return undefined;
    });
    return rows && { ...rows, objects, revision };
  }

  async #load(revision: number): Promise<Pick<KnownRows, 'memory' | 'index' | 'usage'> | undefined> {
    const { fs, index: home, indexMemoryBytes } = this.#deps;
    const saved = await loadTable(fs, this.#tablePath);
    const shares = sharesOf(indexMemoryBytes);
    if (saved === undefined || saved.position.segment !== revision) return undefined;
    const { table, filter, isComplete } = saved;
    if (filter !== undefined && filter.bytes.length !== shares.filterBytes) return undefined;
    const index = await home.open();
    try {
      const usage = await index.usage();
      // If all rows would easily fit into memory, a table with only some of them is not good enough.
      const isGood = isComplete || usage.rows >= shares.rowsMax / 2;
      if (isGood && (await index.position())?.segment === revision) {
        return { memory: new MemoryRows(shares, table, filter, isComplete), index, usage };
      }
    } catch (error) {
      await index.close();
      throw error;
    }
    await index.close();
    return undefined;
  }

  /** Saves what the catalog knows. It must not change meanwhile, nor afterwards. */
  async save(catalog: Catalog, manifest: Manifest): Promise<void> {
    const { fs } = this.#deps;
    await catalog.flush();
    if (!(await catalog.saveMemory((source) => saveTable(fs, this.#tablePath, source)))) return;
    const text = JSON.stringify(manifest);
    await replaceFile(fs, this.#manifestPath, Buffer.from(`${text}\n${checksumOf(text)}`));
  }

  /** Removes the file: if this process dies, the next one must not find it. */
  async #takeManifest(): Promise<Manifest | undefined> {
    const { fs, directory } = this.#deps;
    const file = await fs.open(this.#manifestPath, 'read');
    if (file === undefined) return undefined;
    const bytes = Buffer.alloc(await file.size());
    await file.read(bytes, 0).finally(() => file.close());
    await fs.remove(this.#manifestPath);
    await fs.syncDirectory(directory);
    const [text = '', checksum] = bytes.toString().split('\n');
    return checksum === checksumOf(text) ? (JSON.parse(text) as Manifest) : undefined;
  }
}

function checksumOf(text: string): string {
  return crc32Text(Buffer.from(text));
}
