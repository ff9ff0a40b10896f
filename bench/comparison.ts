// The comparison with the peers that README shows, as a table and as a chart. Its rows are headlines of the summary.

import { type Figures, findFigures } from './summary.js';

interface Choice {
  readonly label: string;
  /** The first words of the peer's row or column in RESULTS.md. */
  readonly peer: string;
  /** What the two programs do alike, and what only one of them does. */
  readonly conditions: string;
}

export interface ComparisonRow extends Choice, Figures {}

const asClusters = {
  peer: 'Garage',
  conditions: 'Both sync, and check credentials. Only Cairn runs consensus for names.',
};

const choices: readonly Choice[] = [
  {
    label: 'gRPC downloads of 4 KiB, per second',
    peer: 'bazel-remote',
    conditions: 'From the page cache. Only Cairn checks checksums.',
  },
  {
    label: 'Ranges of 64 KiB from /files/NAME, per second',
    peer: 'nginx',
    conditions: 'Only Cairn checks a token and checksums. nginx has one worker.',
  },
  {
    label: 'Replay of DuckDB over TLS, ms',
    peer: 'nginx',
    conditions: 'Replayed requests. Only Cairn checks a token and checksums.',
  },
  {
    label: 'Bazel 9 build from the cache, actions per second',
    peer: 'bazel-remote',
    conditions: 'Both compress. Only Cairn checks a token and checksums.',
  },
  {
    label: 'Replay of a ccache build that hits, µs of CPU time',
    peer: 'bazel-remote',
    conditions: 'Replayed requests to the HTTP cache. Only Cairn checks a token and checksums.',
  },
  {
    label: 'Sync of 4 GiB after a later edit (not the first), seconds',
    peer: 'restic',
    conditions: 'Both keep each version. Only restic encrypts, and only Cairn has a server.',
  },
  {
    label: 'Upload of a 4 MiB file, µs of CPU time',
    peer: 'MinIO',
    conditions: 'Both sync, and check credentials. Only Cairn deduplicates.',
  },
  { label: 'Three replicas: upload of a 4 KiB file, µs of CPU time', ...asClusters },
  { label: 'Three replicas: peak memory of a node, MiB', ...asClusters },
];

/** Omits a row whose scenario or peer was not recorded. */
export function compareWithPeers(results: string): ComparisonRow[] {
  return choices.flatMap((choice) => {
    const figures = findFigures(results, choice.label, choice.peer);
    return figures === undefined ? [] : [{ ...choice, ...figures }];
  });
}

export function formatRatio(ratio: number): string {
  return `${ratio.toFixed(ratio < 1 ? 2 : 1)}×`;
}

/** A smaller difference is within the noise of the measurements. */
const winningRatioMin = 1.1;

function describeWinner({ peer, ratio }: ComparisonRow): string {
  const factor = Math.max(ratio, 1 / ratio);
  return factor < winningRatioMin ? 'neither' : `${ratio > 1 ? 'Cairn' : peer}, by ${formatRatio(factor)}`;
}

export function formatComparison(rows: readonly ComparisonRow[]): string {
  const lines = rows.map(
    (row) => `| ${row.label} | ${row.ours} | ${row.peer}: ${row.theirs} | ${describeWinner(row)} |`,
  );
  return ['| Job | Cairn | Peer | Winner |', '|---|---:|---:|---|', ...lines].join('\n');
}
