// A checkpoint of the blob index, saved on the local disk at shutdown so that the next start reads only newer objects.
// It consists of the in-memory rows, the index, and a manifest of the objects that the rows point into. It is used at
// most once, and only if the metadata has not been rolled back behind it, which a later change of the same session
// proves.

import { join } from 'node:path';
import { CairnError } from '../../../base/errors.js';
import type { FileSystem } from '../../../lib/log/file-system.js';
import { replaceFile } from '../../../lib/log/replace-file.js';
import { checksumCodec, readSmallFile } from '../../../lib/log/small-file.js';
import type { KvStore } from '../../../meta/kv.js';
import type { Catalog } from '../../cas/rows/catalog.js';
import type { IndexDb, IndexHome } from '../../cas/rows/index-db.js';
import { MemoryRows, sharesOf } from '../../cas/rows/memory-rows.js';
import type { SegmentUsage } from '../../cas/rows/segment-usage.js';
import { loadTable, saveTable } from '../../cas/rows/table-file.js';
import { decodeNumber, lastChangeKey } from '../format/commit-log-rows.js';
import type { LogObject } from './object-rows.js';

const codec = checksumCodec({ separator: '\n', end: '' });

export interface KnownRows {
  readonly memory: MemoryRows;
  readonly index: IndexDb;
  readonly usage: SegmentUsage;
  readonly objects: readonly LogObject[];
  /** The revision that the checkpoint reflects. */
  readonly revision: number;
}

/** Stored as JSON, so its property names and those of `LogObject` must not change. */
interface Manifest {
  readonly revision: number;
  readonly session: string;
  /** The sequence number of a change that the session made after the checkpoint. */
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
  readonly #manifestPath: string;
  readonly #tablePath: string;

  constructor(private readonly deps: SavedRowsDeps) {
    this.#manifestPath = join(deps.directory, 'objects');
    this.#tablePath = join(deps.directory, 'table');
  }

  /** Loads and consumes the checkpoint. Undefined if there is no usable one. */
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
    const { fs, index: home, indexMemoryBytes } = this.deps;
    const saved = await loadTable(fs, this.#tablePath);
    const shares = sharesOf(indexMemoryBytes);
    if (saved === undefined || saved.position.segment !== revision) return undefined;
    const { table, filter, isComplete } = saved;
    if (filter !== undefined && filter.bytes.length !== shares.filterBytes) return undefined;
    const index = await home.open();
    try {
      const usage = await index.usage();
      // Reject a partial table if all rows would easily fit in memory.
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

  /** The catalog must not change during or after the call. */
  async save(catalog: Catalog, manifest: Manifest): Promise<void> {
    const { fs } = this.deps;
    await catalog.flush();
    if (!(await catalog.saveMemory((source) => saveTable(fs, this.#tablePath, source)))) return;
    await replaceFile(fs, this.#manifestPath, Buffer.from(codec.encode(JSON.stringify(manifest))));
  }

  /** Reads and removes the manifest, so that it cannot be reused after a crash. */
  async #takeManifest(): Promise<Manifest | undefined> {
    const { fs, directory } = this.deps;
    const bytes = await readSmallFile(fs, this.#manifestPath);
    if (bytes === undefined) return undefined;
    await fs.remove(this.#manifestPath);
    await fs.syncDirectory(directory);
    const text = codec.decode(bytes);
    return text === undefined ? undefined : (JSON.parse(text) as Manifest);
  }
}
