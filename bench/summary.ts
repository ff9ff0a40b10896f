// The summary on top of RESULTS.md. Its figures come from the recorded sections, so it is current after a run of any one
// scenario. The comparison in README takes some of its rows.

/** Finds the cells of Cairn and of a peer. */
type Lookup = (results: string, peer: string) => readonly (string | undefined)[];

type Headline = readonly [label: string, better: 'higher' | 'lower', peer: string, lookup: Lookup];

const headlines: readonly Headline[] = [
  [
    'Full cache: hits in 1,000 lookups',
    'higher',
    'bazel-remote',
    columns('Full cache', 'at a steady rate', 'hits in 1,000'),
  ],
  [
    'Full cache: CPU seconds for the same lookups',
    'lower',
    'bazel-remote',
    columns('Full cache', 'at a steady rate', 'CPU seconds'),
  ],
  ['Full cache: p99 of a store, ms', 'lower', 'bazel-remote', columns('Full cache', 'at a steady rate', 'p99')],
  ['Full cache: peak memory, MiB', 'lower', 'bazel-remote', columns('Full cache', 'at a steady rate', 'peak memory')],
  [
    'Bazel `GetActionResult`, per second',
    'higher',
    'bazel-remote',
    columns('Remote cache', 'calls', 'GetActionResult, 3 outputs | 1'),
  ],
  [
    'Bazel reads of 128 KiB, per second',
    'higher',
    'bazel-remote',
    columns('Remote cache', 'calls', 'ByteStream.Read, 128 KiB | 1'),
  ],
  [
    'Bazel 9 build into an empty cache, actions per second',
    'higher',
    'bazel-remote',
    rows('Build: 300 actions into', 'Cairn'),
  ],
  [
    'Bazel 9 build from the cache, actions per second',
    'higher',
    'bazel-remote',
    rows('Build: 300 actions from', 'Cairn'),
  ],
  [
    'HTTP cache hit of 50 KiB, µs of CPU time',
    'lower',
    'bazel-remote',
    columns('HTTP cache: single', 'µs', 'GET 50 KiB', '3 workers'),
  ],
  [
    'Replay of a ccache build that hits, µs of CPU time',
    'lower',
    'bazel-remote',
    columns('HTTP cache: replays', 'µs', 'ccache 4.7.5, hit', '3 workers'),
  ],
  ['HTTP GETs of 4 KiB, per second', 'higher', 'bazel-remote', rows('Small reads over HTTP', 'GET, by default')],
  [
    'gRPC downloads of 4 KiB, per second',
    'higher',
    'bazel-remote',
    rows('Small downloads over gRPC', 'Download over gRPC, by default'),
  ],
  [
    'Restore of node_modules at 100 Mbit/s, seconds',
    'lower',
    'tar, zstd and curl',
    columns('Directory cache', 'directory', '`node_modules` | restore, s', '`cairn cache`'),
  ],
  [
    'Save after one dependency has changed, seconds',
    'lower',
    'tar, zstd and curl',
    columns('Directory cache', 'directory', '`node_modules` | save after the change, s', '`cairn cache`'),
  ],
  [
    'Upload of a 4 MiB file, µs of CPU time',
    'lower',
    'MinIO',
    columns('File stores: named files on one', 'µs', 'put 4 MiB'),
  ],
  [
    'Three replicas: upload of a 4 KiB file, µs of CPU time',
    'lower',
    'Garage',
    columns('File stores: named files on three', 'µs', 'put 4 KiB |'),
  ],
  [
    'Three replicas: peak memory of a node, MiB',
    'lower',
    'Garage',
    columns('File stores: named files on three', 'µs', 'peak memory'),
  ],
  [
    'Ranges of 64 KiB from /files/NAME, per second',
    'higher',
    'nginx',
    rows('Ranges of 64 KiB by name: one', 'by file name'),
  ],
  [
    'S3 range of 64 KiB from a tree, µs of CPU time',
    'lower',
    'MinIO',
    columns('S3: ranges', '', 'µs of CPU time for a range', '`trees`'),
  ],
  ['S3 upload of 1 GiB in parts, µs of CPU time', 'lower', 'MinIO', columns('S3: writes', 'µs', 'a checkpoint')],
  ['Cold tier: eight restores of one entry, seconds', 'lower', 'no tier', rows('Cold tier: restores', '8 jobs', 2)],
  ['Replay of DuckDB over TLS, ms', 'lower', 'nginx', columns('Ranges of real readers, with TLS', 'ms', 'DuckDB')],
  [
    'Sync of 4 GiB after a later edit (not the first), seconds',
    'lower',
    'restic',
    steps('Large files: a directory', 'later edits'),
  ],
  ['Append to a file of 8 GiB, seconds', 'lower', 'rsync', steps('Large files: edits', 'append')],
  ['Upload at a round trip of 60 ms, MiB/s', 'higher', 'bazel-remote', columns('Distance', 'MiB', '96 MiB up | used')],
  [
    'Ranges of 64 KiB in a cold 4 GiB blob, per second',
    'higher',
    'MinIO',
    rows('Ranges of 64 KiB in 4,096 MiB of incompressible', 'cold blob'),
  ],
  [
    'Ranges of 64 KiB in a cold 4 GiB blob, per second',
    'higher',
    'nginx',
    rows('Ranges of 64 KiB in 4,096 MiB of incompressible', 'cold blob'),
  ],
  [
    'Ranges of 64 KiB in a compressed blob, per second',
    'higher',
    'MinIO',
    rows('Ranges of 64 KiB in 1,024 MiB of compressible', 'cold blob'),
  ],
  ['Cold read from a bucket, MiB/s', 'higher', 'rclone', rows('Bucket: cold read', 'GET of a blob')],
  [
    'First sync of 50,000 files, per second',
    'higher',
    'restic',
    rows('Sync of 50,000 small files, the first', 'cairn'),
  ],
  ['Repeated sync of 50,000 files, per second', 'higher', 'restic', rows('Sync of 50,000 small files, when', 'cairn')],
  ['Two versions of three packages: MiB on disk', 'lower', 'restic', rows('Less data: disk', 'Cairn, once')],
  [
    'Two versions of three packages: seconds to upload at 100 Mbit/s',
    'lower',
    'rsync',
    rows('Less data: both', 'Cairn'),
  ],
];

export interface Figures {
  /** As recorded, with separators of thousands. */
  readonly ours: string;
  readonly theirs: string;
  /** Above 1 if Cairn is better, whether that is the higher figure or the lower. */
  readonly ratio: number;
}

/** The figures of the headline whose label has these first words. Undefined if its scenario or this peer was not recorded. */
export function findFigures(results: string, start: string, peer: string): Figures | undefined {
  const [, better, , lookup] = headlines.find(([label]) => label.startsWith(start))!;
  const [ours, theirs] = lookup(results, peer).map((cell) => /^[\d,.]+/.exec(cell ?? '')?.[0]);
  if (ours === undefined || theirs === undefined) return undefined;
  const quotient = Number(ours.replaceAll(',', '')) / Number(theirs.replaceAll(',', ''));
  return { ours, theirs, ratio: better === 'higher' ? quotient : 1 / quotient };
}

/** A row whose scenario or peer was not recorded says so. */
export function summarize(results: string): string {
  const lines = headlines.map(([label, , peer]) => {
    const figures = findFigures(results, label, peer);
    if (figures === undefined) return `| ${label} | not recorded | | ${peer} |`;
    const { ours, theirs, ratio } = figures;
    return `| ${label} | ${ratio < 1 ? `**${ours}**` : ours} | ${theirs} | ${peer} |`;
  });
  return ['| | Cairn | Peer | |', '|---|---:|---:|---|', ...lines].join('\n');
}

/** For a table with a row for each program. Titles and rows are given by their first words. */
function rows(title: string, ours: string, column = 1): Lookup {
  return (results, peer) => [ours, peer].map((name) => cellsOf(tableOf(results, title, ''), name)[column]);
}

/** For a table with a row for each step and program. */
function steps(title: string, step: string): Lookup {
  return (results, peer) => ['Cairn', peer].map((name) => cellsOf(tableOf(results, title, ''), `${step} | ${name}`)[2]);
}

/** For a table with a column for each program. */
function columns(title: string, head: string, row: string, ours = 'Cairn'): Lookup {
  return (results, peer) => {
    const table = tableOf(results, title, head);
    return [ours, peer].map(
      (name) => cellsOf(table, row)[cellsOf(table, head).findIndex((cell) => cell.startsWith(name))],
    );
  };
}

function tableOf(results: string, title: string, head: string): string {
  const section = results.split(/^## /m).find((text) => text.startsWith(title));
  return section?.split('\n\n').find((text) => text.startsWith(`| ${head}`)) ?? '';
}

function cellsOf(table: string, start: string): string[] {
  const line = table.split('\n').find((text) => text.startsWith(`| ${start}`)) ?? '';
  return line
    .split('|')
    .slice(1)
    .map((cell) => cell.trim());
}
