// Saves the GC marks on the local disk (docs/reference/formats.md, "GC marks"). Calls must not overlap.
//
// A revision number does not identify a state: restored metadata reaches the same number with other rows. So each save
// first writes a stamp, a row with a random key. Metadata that has this row at the same revision shares all earlier
// history with the metadata that was marked. With any other metadata, the file is ignored.

import { endianness } from 'node:os';
import { join } from 'node:path';
import { unlessCanceled } from '../../base/async/interruptible.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { type Random, uniqueName } from '../../base/random.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { type NextFrame, readFrames, writeFrames } from '../../lib/log/frame-file.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { prefixRange, textKey } from '../../meta/keys.js';
import type { KvStore, Operation } from '../../meta/kv.js';
import { MarkedGroups } from './marked-groups.js';
import type { MarksAt, MarksStorage } from './reachability.js';
import type { RootKind } from './root.js';

/** Increment this when the frames change, or how a kind of root is grouped or marked. */
const format = 2;
const stampsPrefix = 'retain/marks/';
/** A stamp is written twice. An import writes each row once, so it cannot reproduce one even at the same revision. */
const stampVersion = 2;
/** The marks are saved only if they take at most this share of the free disk space. */
const savedMarksSpaceDivisor = 4;

interface Header {
  readonly layout: string;
  readonly revision: number;
  readonly stamp: { readonly key: string; readonly revision: number };
}

export interface MarksFileDeps {
  readonly fs: FileSystem;
  readonly directory: string;
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  readonly random: Random;
  readonly kinds: readonly RootKind[];
  /** Cairn's version. Another release may find other references in the same rows. */
  readonly release: string;
  /** Throws if the metadata may lack roots. Marks that were computed from it must not outlive this process. */
  verifyMetadata(): Promise<void>;
  onIgnored(reason: string): void;
}

export class MarksFile implements MarksStorage {
  /** The stamp of the file on disk, if it has been read or written. */
  #stampKey: string | undefined;

  constructor(private readonly deps: MarksFileDeps) {}

  async load(): Promise<MarksAt | undefined> {
    try {
      return await readFrames(this.deps.fs, this.#path, (next) => this.#decode(next));
    } catch (error) {
      if (['unavailable', 'timeout'].includes(errorCode(error))) throw error;
      this.deps.onIgnored((error as Error).message);
      return undefined;
    }
  }

  async #decode(next: NextFrame): Promise<MarksAt> {
    const { layout, revision, stamp } = decodeJsonRow(await next()) as Header;
    this.#stampKey = stamp.key;
    if (layout !== this.#layout) throw new CairnError('failed_precondition', 'another release has saved them');
    const row = await this.deps.kv.get(textKey(stamp.key));
    if (row?.revision !== stamp.revision || row.version !== stampVersion)
      throw new CairnError('failed_precondition', 'the metadata does not have their stamp');
    const marked = new MarkedGroups();
    await marked.decode(next, this.deps.kinds);
    return { marked, revision };
  }

  async save({ marked, revision }: MarksAt, signal?: AbortSignal): Promise<number> {
    const { fs, directory, kinds } = this.deps;
    const { totalBytes, freeBytes } = await fs.space(directory);
    if (totalBytes > 0 && marked.bytes > freeBytes / savedMarksSpaceDivisor)
      throw new CairnError('no_space', 'the disk has too little free space');
    const stamp = await unlessCanceled(this.#writeStamp(), signal);
    const changesCount = stamp.revision - stampVersion - revision;
    if (changesCount < 0) throw new CairnError('failed_precondition', 'the metadata was rolled back');
    await this.deps.verifyMetadata();
    // If nothing but the stamp was written since, the next start needs no history from before it.
    const header: Header = { layout: this.#layout, revision: changesCount === 0 ? stamp.revision : revision, stamp };
    function* frames() {
      yield encodeJsonRow(header);
      yield* marked.encode(kinds);
    }
    await writeFrames(fs, this.#path, frames());
    this.#stampKey = stamp.key;
    return header.revision;
  }

  async remove(): Promise<void> {
    await this.deps.fs.remove(this.#path);
    await this.deps.fs.syncDirectory(this.deps.directory);
  }

  /**
   * The stamp of the file on disk has to stay until that file is replaced. So each stamp's value is the key of its
   * predecessor, which the next save deletes. Stamps that servers have abandoned are deleted once they fill a page.
   */
  async #writeStamp(): Promise<Header['stamp']> {
    const { kv, random } = this.deps;
    const key = stampsPrefix + uniqueName(random);
    const previous = textKey(this.#stampKey ?? '');
    const { items, more } = await kv.range(prefixRange(textKey(stampsPrefix)));
    const replaced = items.find((item) => Buffer.compare(item.key, previous) === 0)?.value;
    const deletes = [...items]
      .sort((a, b) => a.revision - b.revision)
      .filter((item, index) => (more && index === 0) || (replaced && Buffer.compare(item.key, replaced) === 0))
      .map((item): Operation => ({ kind: 'delete', range: { start: item.key } }));
    const put: Operation = { kind: 'put', key: textKey(key), value: previous };
    await kv.txn({ success: [put, ...deletes] });
    return { key, revision: (await kv.txn({ success: [put] })).revision };
  }

  get #path(): string {
    return join(this.deps.directory, 'marks');
  }

  get #layout(): string {
    return [format, this.deps.release, endianness(), ...this.deps.kinds.map(({ prefix }) => prefix)].join(' ');
  }
}
