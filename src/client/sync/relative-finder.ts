// Finds the file that a new one is a later version or a clone of, among files that the server has and that are still in
// the directory. Names and sizes select two candidates, and a sample of the local files decides. So an unrelated file
// costs no request. The result is only a hint: a wrong one costs a comparison of chunk lists.

import { posix } from 'node:path';
import { protocolLimits } from '../../base/limits/protocol.js';
import { closestInSize, hasSimilarSize, type TreeFile } from '../local/rename-finder.js';
import { sampleSimilarity } from './sample-similarity.js';

const candidatesCountMax = 2;
/** The share of the sample that a relative has. */
const similarityMin = 0.25;
/** Numbers of up to this many digits sort by their value. */
const numberDigitsMax = 20;

interface Named extends TreeFile {
  readonly name: string;
  /** The path with a 0 for each number, which `step-100.pt` and `step-200.pt` have in common. */
  readonly series: string;
  readonly extension: string;
  readonly sortKey: string;
}

/** A smaller blob cannot share its chunks at once, and a sample would be a large part of it. */
export function canHaveRelative(size: number): boolean {
  return size >= protocolLimits.editedBlobBytesMin;
}

export class RelativeFinder {
  /** Ascending by `sortKey`. */
  readonly #files: readonly Named[];

  constructor(
    private readonly directory: string,
    files: readonly TreeFile[],
  ) {
    this.#files = files.map(named).sort((a, b) => (a.sortKey < b.sortKey ? -1 : 1));
  }

  /** Returns the candidate that has the most of the file's sample. Throws if the disk fails, or `canceled`. */
  async find(file: TreeFile, removed: TreeFile | undefined, signal: AbortSignal): Promise<TreeFile | undefined> {
    let best: { readonly file: TreeFile; readonly similarity: number } | undefined;
    for (const candidate of this.candidates(file, removed)) {
      const paths = [`${this.directory}/${file.path}`, `${this.directory}/${candidate.path}`] as const;
      const similarity = await sampleSimilarity(...paths, signal);
      if (similarity >= similarityMin && similarity > (best?.similarity ?? 0)) best = { file: candidate, similarity };
      if (similarity === 1) break;
    }
    return best?.file;
  }

  /**
   * Returns files of the same extension and a similar size, the most promising first. `removed` is the file that the new
   * one may have been renamed from. Only the new file's predecessor in its series competes with that, as when a job adds
   * today's dump and deletes the oldest.
   */
  candidates(added: TreeFile, removed?: TreeFile): TreeFile[] {
    if (!canHaveRelative(added.digest.size)) return [];
    const file = named(added);
    const { size } = file.digest;
    const similar = this.#files.filter((other) => other.extension === file.extension && hasSimilarSize(other, size));
    const series = similar.filter((other) => other.series === file.series);
    if (removed !== undefined) {
      const rival = named(removed);
      const after = rival.series === file.series ? rival.sortKey : '';
      return series.filter(({ sortKey }) => after < sortKey && sortKey < file.sortKey).slice(-1);
    }
    const namesakes = similar.filter(({ name }) => name === file.name);
    const ranked = [
      // Of `step-200/shard-2`, that is `step-100/shard-2` and not `step-100/shard-9`.
      neighborOf(file, namesakes),
      neighborOf(file, series),
      closestInSize(similar, size),
      neighborOf(file, similar),
    ];
    return [...new Set(ranked)].filter((other) => other !== undefined).slice(0, candidatesCountMax);
  }
}

function named({ path, digest }: TreeFile): Named {
  const series = path.replace(/\d+/g, '0');
  const sortKey = path.replace(/\d+/g, (digits) => digits.padStart(numberDigitsMax, '0'));
  return { path, digest, name: posix.basename(path), series, extension: posix.extname(series), sortKey };
}

/** The last of the sorted files before this one, or else the first. */
function neighborOf(file: Named, sorted: readonly Named[]): Named | undefined {
  return sorted.findLast(({ sortKey }) => sortKey < file.sortKey) ?? sorted[0];
}
