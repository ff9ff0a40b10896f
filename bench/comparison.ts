// The comparison with the peers that README shows, as a table and as a chart. Its rows are headlines of the summary.

import { type Figures, findFigures } from './summary.js';

interface Choice {
  /** The first words of the summary's row. */
  readonly headline: string;
  readonly job: string;
  /** What the figures count, and per what. */
  readonly measure: string;
  /** Adds the unit to a recorded figure. A rate has its unit in `measure`. */
  readonly format?: (figure: string) => string;
  /** The first words of the peer's row or column in RESULTS.md. */
  readonly peer: string;
  /** What the two programs do alike, and what only one of them does. */
  readonly conditions: string;
}

/** Its figures are formatted for the reader. The ratio is that of the recorded ones. */
export type ComparisonRow = Omit<Choice, 'headline' | 'format'> & Figures;

const withUnit = (unit: string) => (figure: string) => `${figure} ${unit}`;

function microsecondsAsMilliseconds(figure: string): string {
  const milliseconds = Number(figure.replaceAll(',', '')) / 1000;
  return `${milliseconds.toLocaleString('en-US', { maximumSignificantDigits: 3 })} ms`;
}

const asClusters = {
  peer: 'Garage',
  conditions: 'Both sync, and check credentials. Only Cairn runs consensus for names.',
};

const choices: readonly Choice[] = [
  {
    headline: 'gRPC downloads of 4 KiB',
    job: 'Download 4 KiB over gRPC',
    measure: 'downloads per second',
    peer: 'bazel-remote',
    conditions: 'From the page cache. Only Cairn checks checksums.',
  },
  {
    headline: 'Ranges of 64 KiB from /files/NAME',
    job: 'Read a range of 64 KiB over HTTP',
    measure: 'ranges per second',
    peer: 'nginx',
    conditions: 'From a named file. Only Cairn checks a token and checksums. nginx has one worker.',
  },
  {
    headline: 'S3 range of 64 KiB',
    job: 'Read a range of 64 KiB through S3',
    measure: 'server CPU time per range',
    format: microsecondsAsMilliseconds,
    peer: 'MinIO',
    conditions: "From a tree, the slower of Cairn's two buckets. Both check a signature.",
  },
  {
    headline: 'S3 upload of 1 GiB',
    job: 'Upload 1 GiB in parts through S3',
    measure: 'server CPU time per object',
    format: microsecondsAsMilliseconds,
    peer: 'MinIO',
    conditions: 'Both sync, and check a signature and a CRC32. Only Cairn deduplicates.',
  },
  {
    headline: 'Replay of DuckDB over TLS',
    job: "Replay DuckDB's 22 requests for 25 MiB of Parquet, over TLS",
    measure: 'elapsed time for all',
    format: withUnit('ms'),
    peer: 'nginx',
    conditions: 'Only Cairn checks a token and checksums.',
  },
  {
    headline: 'Bazel 9 build from the cache',
    job: 'Build 300 cached actions with Bazel 9',
    measure: 'actions per second',
    peer: 'bazel-remote',
    conditions: 'Both compress. Only Cairn checks a token and checksums.',
  },
  {
    headline: 'Replay of a ccache build that hits',
    job: "Replay ccache's requests for a build of 38 cached C++ files",
    measure: 'server CPU time per build',
    format: microsecondsAsMilliseconds,
    peer: 'bazel-remote',
    conditions: 'Only Cairn checks a token and checksums.',
  },
  {
    headline: 'Cold tier',
    job: 'Restore 50 MB in eight jobs through a cold tier, at 100 Mbit/s',
    measure: 'elapsed time for all',
    format: withUnit('s'),
    peer: 'no tier',
    conditions: 'The same jobs and link, with and without the tier.',
  },
  {
    headline: 'Sync of 4 GiB after a later edit',
    job: 'Sync a 4 GiB image after an edit of 14 bytes (not its first edit)',
    measure: 'elapsed time per sync',
    format: withUnit('s'),
    peer: 'restic',
    conditions: 'Both keep each version. Only restic encrypts, and only Cairn has a server.',
  },
  {
    headline: 'Upload of a 4 MiB file',
    job: 'Upload a file of 4 MiB',
    measure: 'server CPU time per file',
    format: microsecondsAsMilliseconds,
    peer: 'MinIO',
    conditions: 'Both sync, and check credentials. Only Cairn deduplicates.',
  },
  {
    headline: 'Three replicas: upload of a 4 KiB file',
    job: 'Upload a file of 4 KiB to three replicas',
    measure: 'CPU time of all nodes per file',
    format: microsecondsAsMilliseconds,
    ...asClusters,
  },
  {
    headline: 'Three replicas: peak memory',
    job: 'Write and read files of up to 64 MiB on three replicas',
    measure: 'peak memory of a node',
    format: withUnit('MiB'),
    ...asClusters,
  },
];

/** Omits a row whose scenario or peer was not recorded. */
export function compareWithPeers(results: string): ComparisonRow[] {
  return choices.flatMap(({ headline, format = (figure) => figure, ...choice }) => {
    const figures = findFigures(results, headline, choice.peer);
    if (figures === undefined) return [];
    return [{ ...choice, ours: format(figures.ours), theirs: format(figures.theirs), ratio: figures.ratio }];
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
    (row) => `| ${row.job} | ${row.measure} | ${row.ours} | ${row.peer}: ${row.theirs} | ${describeWinner(row)} |`,
  );
  return ['| Job | Measure | Cairn | Peer | Winner |', '|---|---|---:|---:|---|', ...lines].join('\n');
}
