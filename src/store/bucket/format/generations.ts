// Generations are fencing tokens for the metadata, stored in the bucket (docs/reference/formats.md). The metadata
// records each new generation first, and the bucket gets an object of that name afterwards. So the bucket never has a
// generation that its own metadata does not know, while restored, wiped or copied metadata finds generations that it
// never recorded.

import type { Clock } from '../../../base/clock.js';
import { hashHex } from '../../../base/digest.js';
import { errorCode } from '../../../base/errors.js';
import { type Random, uniqueName } from '../../../base/random.js';
import { hashBytes } from '../../../lib/blake3/hasher.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import { keyText, textKey, unchanged } from '../../../meta/keys.js';
import type { Compare, KvStore } from '../../../meta/kv.js';
import { generationKey, timedOutKey } from './commit-log-rows.js';

const folder = 'generation/';
const probeSuffix = '.probe';
/** Some object stores keep no empty objects. */
const content = [textKey('\n')];
/** Recent generations that the metadata remembers. */
const bucketGenerationsCountMax = 16;

/** A narrow listing reaches this many generations ahead, and must end within this time after the start of the listing before. */
const lookaheadCount = 100;
const narrowListingMillisecondsMax = 30_000;

const numberOf = (name: string) => Number.parseInt(name.slice(folder.length), 10);

export interface GenerationsDeps {
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  readonly objects: Pick<ObjectStore, 'get' | 'list' | 'put' | 'delete'>;
  /** Where the metadata is. A request for recovery applies only to the metadata in the same place. */
  readonly metadataLocation?: string | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly signal: AbortSignal;
}

/** One comparison of the metadata's generations with the bucket's. All entries are object names. */
export interface Comparison {
  /** The recent generations of the metadata, the newest last. */
  readonly recorded: readonly string[];
  /** The generations and probes in the bucket. */
  readonly listed: readonly string[];
  /** Generations in the bucket that this metadata never recorded. */
  readonly foreign: readonly string[];
  /** Holds until the metadata records another generation. */
  readonly isUnchanged: Compare;
}

export class Generations {
  /** The last comparison, unless it found a foreign generation. */
  #agreed: { readonly prefix: string; readonly at: number } | undefined;
  #listsOnlyFolders = false;

  constructor(private readonly deps: GenerationsDeps) {}

  async compare(): Promise<Comparison> {
    const at = this.deps.clock.monotonic();
    const found = (await this.#compareNearby()) ?? (await this.#compareBelow(folder));
    this.#agreed = found.foreign.length === 0 ? { prefix: prefixAround(found), at } : undefined;
    return found;
  }

  /**
   * In a versioned bucket, each old generation leaves a delete marker that slows listings. This lists only the numbers near the
   * recorded ones, and returns undefined if that proves nothing. Other metadata continues from the highest number, and deletes
   * the older generations first. So it cannot be far ahead while two of the recorded ones exist; one might be a delayed write.
   */
  async #compareNearby(): Promise<Comparison | undefined> {
    if (this.#agreed === undefined || this.#listsOnlyFolders) return undefined;
    const { prefix, at } = this.#agreed;
    const isRecent = () => this.deps.clock.monotonic() - at <= narrowListingMillisecondsMax;
    if (prefix === folder || !isRecent()) return undefined;
    try {
      const found = await this.#compareBelow(prefix);
      const isIntact =
        found.foreign.length === 0 && found.recorded.filter((name) => found.listed.includes(name)).length >= 2;
      return isIntact && isRecent() && prefixAround(found).startsWith(prefix) ? found : undefined;
    } catch (error) {
      if (errorCode(error) === 'unavailable' || errorCode(error) === 'overloaded') throw error;
      // Amazon's directory buckets refuse a prefix that does not end in a slash.
      this.#listsOnlyFolders = true;
      return undefined;
    }
  }

  async #compareBelow(prefix: string): Promise<Comparison> {
    const { kv, objects } = this.deps;
    const listed: string[] = [];
    for await (const { name } of objects.list(prefix)) listed.push(name);
    // Read after the listing, so that it has every generation that another server of this deployment has stored.
    const row = await kv.get(generationKey);
    const recorded = row === undefined ? [] : keyText(row.value).split('\n');
    const oldest = recorded.length === 0 ? 0 : numberOf(recorded[0]!);
    const foreign = listed.filter(
      (name) => !name.endsWith(probeSuffix) && numberOf(name) >= oldest && !recorded.includes(name),
    );
    return { recorded, listed, foreign, isUnchanged: unchanged(generationKey, row) };
  }

  /** Whether the bucket has this generation, and no probe for it. Costs less than a listing. */
  async isQuiet(name: string): Promise<boolean> {
    const { objects, signal } = this.deps;
    const read = (object: string) => objects.get(object, undefined, { signal });
    return (await read(name)) !== undefined && (await read(name + probeSuffix)) === undefined;
  }

  /** Asks every running server that has one of these generations to prove that it is alive by starting a new one. */
  async probe({ recorded, foreign }: Comparison): Promise<void> {
    for (const name of [...recorded.slice(-1), ...foreign]) await this.store(name + probeSuffix);
  }

  /**
   * Records a new generation in the metadata, numbered above all others and superseding the foreign ones. The caller
   * must `store` it. Undefined if another server has recorded one since the comparison.
   */
  async record({ recorded, listed, foreign, isUnchanged }: Comparison): Promise<string | undefined> {
    const { kv, objects, random } = this.deps;
    const obsolete = listed.filter((name) => recorded.length > 0 && numberOf(name) < numberOf(recorded.at(-1)!));
    if (obsolete.length > 0) await objects.delete(obsolete);
    const number = 1 + Math.max(0, ...[...recorded, ...foreign].map(numberOf));
    const name = `${folder}${number}-${uniqueName(random).slice(0, 16)}`;
    const retained = foreign.length > 0 ? [] : recorded.slice(1 - bucketGenerationsCountMax);
    const { succeeded } = await kv.txn({
      compares: [isUnchanged],
      success: [
        { kind: 'put', key: generationKey, value: textKey([...retained, name].join('\n')) },
        { kind: 'delete', range: { start: timedOutKey } },
      ],
    });
    return succeeded ? name : undefined;
  }

  /** Stores a generation that no metadata records, and that asks the servers for a rebuild. Needs no metadata. */
  async requestRecovery(): Promise<void> {
    const { objects, random } = this.deps;
    let newest = 0;
    for await (const { name } of objects.list(folder)) newest = Math.max(newest, numberOf(name));
    await objects.put(`${folder}${newest + 1}-${uniqueName(random).slice(0, 16)}${this.#recoverySuffix}`, content);
  }

  /** A request that a later generation follows has been fulfilled. */
  isRecoveryRequested({ foreign }: Comparison): boolean {
    const newest = Math.max(...foreign.map(numberOf));
    return foreign.some((name) => name.endsWith(this.#recoverySuffix) && numberOf(name) === newest);
  }

  get #recoverySuffix(): string {
    return `.recover-${hashHex(hashBytes(textKey(this.deps.metadataLocation ?? ''))).slice(0, 16)}`;
  }

  store(name: string): Promise<void> {
    const { objects, signal } = this.deps;
    return objects.put(name, content, { signal });
  }
}

/** What the names of the recorded generations and of the next ones begin with. Names do not sort by number, so no range would do. */
function prefixAround({ recorded }: Comparison): string {
  if (recorded.length === 0) return folder;
  const [low, high] = [`${numberOf(recorded[0]!)}`, `${numberOf(recorded.at(-1)!) + lookaheadCount}`];
  if (low.length !== high.length) return folder;
  const sharedCount = [...low].findIndex((digit, index) => digit !== high[index]);
  return folder + low.slice(0, sharedCount);
}

export function isProbed({ recorded, listed }: Comparison): boolean {
  return listed.includes(recorded.at(-1) + probeSuffix);
}

/** The newest generation of the metadata, if the bucket does not have it yet. */
export function findUnstored({ recorded, listed }: Comparison): string | undefined {
  return recorded.slice(-1).find((name) => !listed.includes(name));
}
