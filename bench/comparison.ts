// The comparison with the peers that README shows, as a table and as a chart. Its rows are headlines of the summary.

import { type Figures, findFigures } from './summary.js';

interface Choice {
  readonly label: string;
  /** The first words of the summary's label, if that is another. */
  readonly headline?: string;
  /** The first words of the peer's row or column in RESULTS.md. */
  readonly peer: string;
  /** What the two programs do alike, and what only one of them does. */
  readonly conditions: string;
}

export interface ComparisonRow extends Choice, Figures {}

const asCaches = 'Both compress. Only Cairn checks a token, and syncs directories.';
const ranges = { label: 'Ranges of 64 KiB in a 4 GiB blob, per second', headline: 'Ranges of 64 KiB in a cold 4 GiB' };

const choices: readonly Choice[] = [
  { label: 'Full cache: CPU seconds for the same lookups', peer: 'bazel-remote', conditions: asCaches },
  { label: 'Full cache: peak memory, MiB', peer: 'bazel-remote', conditions: asCaches },
  {
    label: 'Bazel 9 build from the cache, actions per second',
    peer: 'bazel-remote',
    conditions: 'Both compress. Only Cairn checks a token and checksums.',
  },
  {
    label: 'HTTP GETs of 4 KiB, per second',
    peer: 'bazel-remote, uncompressed',
    conditions: 'Neither compresses. Only Cairn checks a token and checksums.',
  },
  { peer: 'MinIO', conditions: 'From the page cache. Both check credentials and checksums.', ...ranges },
  { peer: 'nginx', conditions: 'Only Cairn checks a token and checksums. nginx has one worker.', ...ranges },
  {
    label: 'Repeated sync of 50,000 files, per second',
    peer: 'restic',
    conditions: 'No file has changed. Only restic encrypts, and it has no server.',
  },
  {
    label: 'Two versions of three packages: MiB on disk',
    peer: 'restic',
    conditions: 'Both compress and deduplicate, Cairn after an hour. Only restic encrypts.',
  },
];

/** Omits a row whose scenario or peer was not recorded. */
export function compareWithPeers(results: string): ComparisonRow[] {
  return choices.flatMap((choice) => {
    const figures = findFigures(results, choice.headline ?? choice.label, choice.peer);
    return figures === undefined ? [] : [{ ...choice, ...figures }];
  });
}

export function formatRatio(ratio: number): string {
  return `${ratio.toFixed(ratio < 1 ? 2 : 1)}×`;
}

export function formatComparison(rows: readonly ComparisonRow[]): string {
  const lines = rows.map(({ label, ours, theirs, peer }) => `| ${label} | ${ours} | ${theirs} | ${peer} |`);
  return ['| | Cairn | Peer | |', '|---|---:|---:|---|', ...lines].join('\n');
}
