// `npm run bench` runs every scenario and records each in bench/RESULTS.md as it finishes. `--only NAME` runs one
// scenario. `--quick` is a smoke test: it runs each scenario once with little data and records nothing.

import { rmSync } from 'node:fs';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { loadavg, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { concurrently, type Effort } from './harness.js';
import { editedDirectory } from './large-files/directory.js';
import { largeFileDeletion, largeFileSeeks, largeFileSegments, largeFilesOnFullDisk } from './large-files/disk.js';
import { largeFileEdits } from './large-files/edits.js';
import { storedVersions } from './large-files/versions.js';
import { type Corpus, fetchedCorpus, smallCorpus, withoutCorpus } from './less-data/corpus.js';
import { compare, formatRecorded, record } from './report.js';
import { backups } from './scenarios/backups.js';
import { bucketIdle } from './scenarios/bucket-idle.js';
import { bucketReads } from './scenarios/bucket-reads.js';
import { bucketSizing } from './scenarios/bucket-sizing.js';
import { buckets } from './scenarios/buckets.js';
import { cacheSizes } from './scenarios/cache-sizes.js';
import { cachedBuild } from './scenarios/cached-build.js';
import { coldReads } from './scenarios/cold-reads.js';
import { collection } from './scenarios/collection.js';
import { command } from './scenarios/command.js';
import { directoryCache, fetchedDirectories } from './scenarios/directory-cache.js';
import { distance } from './scenarios/distance.js';
import { elections } from './scenarios/elections.js';
import { fileClients } from './scenarios/file-clients.js';
import { fileGrowth } from './scenarios/file-growth.js';
import { fileStores, oneServer, threeReplicas } from './scenarios/file-stores.js';
import { firstDeletion } from './scenarios/first-deletion.js';
import { fullCache } from './scenarios/full-cache.js';
import { downloads, uploads } from './scenarios/grpc-streams.js';
import { httpCache } from './scenarios/http-cache.js';
import { httpReads } from './scenarios/http-reads.js';
import { httpDownloads, httpUploads } from './scenarios/http-streams.js';
import { httpWrites } from './scenarios/http-writes.js';
import { idle } from './scenarios/idle.js';
import { lessData, slowLink } from './scenarios/less-data.js';
import { manyBlobs } from './scenarios/many-blobs.js';
import { memoryUnderLoad } from './scenarios/memory.js';
import { aboutMetadata, metadataScenarios } from './scenarios/metadata.js';
import { negotiations } from './scenarios/negotiate.js';
import { placements } from './scenarios/placement.js';
import { postgresFiles } from './scenarios/postgres-files.js';
import { provenReads } from './scenarios/proven-reads.js';
import { ranges } from './scenarios/ranges.js';
import { rangesByName } from './scenarios/ranges-by-name.js';
import { remoteCache } from './scenarios/remote-cache.js';
import { replicas } from './scenarios/replicas.js';
import { rpcProtocols } from './scenarios/rpc-protocols.js';
import { s3Reads } from './scenarios/s3-reads.js';
import { s3Writes } from './scenarios/s3-writes.js';
import { slowSenders } from './scenarios/slow-senders.js';
import { smallDownloads } from './scenarios/small-reads.js';
import { smallWrites } from './scenarios/small-writes.js';
import { syncs } from './scenarios/sync.js';
import { tier } from './scenarios/tier.js';
import { closeSharedServers, shareServers } from './servers.js';

// No process that starts from here may query a real instance metadata service.
process.env.AWS_EC2_METADATA_DISABLED = 'true';
// Every start of Node would load those certificates, which flatters the command beside an empty Node.
delete process.env.NODE_EXTRA_CA_CERTS;

const text = { type: 'string' } as const;
const { values: flags } = parseArgs({
  options: { quick: { type: 'boolean' }, only: text, runs: text, files: text, blobs: text, kept: text },
});
const { quick = false, only, kept } = flags;
const effort: Effort = quick ? { warmUps: 0, runs: 1 } : { warmUps: 1, runs: Number(flags.runs ?? 5) };
if (!Number.isInteger(effort.runs) || effort.runs < 1) throw new Error('--runs must be a positive integer');
/** Relative to dist-bench/bench/. */
const project = fileURLToPath(new URL('../../', import.meta.url));

async function metadata(directory: string, scale: number): Promise<string> {
  const { scenarios, close } = await metadataScenarios(directory, scale);
  try {
    const sections: string[] = [];
    for (const scenario of scenarios) sections.push(await compare(scenario, effort));
    return `${sections.join('\n')}\n${aboutMetadata}\n`;
  } finally {
    await close();
  }
}

async function backupsAndRestore(directory: string, count: number): Promise<string> {
  const { scenarios, close } = await backups(directory, count);
  try {
    const sections: string[] = [];
    for (const scenario of scenarios) sections.push(await compare(scenario, effort));
    return sections.join('\n');
  } finally {
    await close();
  }
}

async function withCorpus(directory: string, measure: (corpus: Corpus) => Promise<string>): Promise<string> {
  const corpus = quick ? await smallCorpus(join(directory, 'corpus')) : fetchedCorpus();
  return corpus === undefined ? `${withoutCorpus}\n` : measure(corpus);
}

/** Store sizes for the GC scenario, in files of ten blobs each. */
const files = flags.files?.split(',').map(Number) ?? [10_000, 100_000];
const aFewFiles = { files: [200], seconds: 0.1, waitsForScan: false };
const few = { blobs: 4000, messages: 4, blobsBeforeKill: 1000, settleMilliseconds: 0, digestsPerLargeRequest: 4096 };
const tenMillion = {
  blobs: 10_000_000,
  messages: 512,
  blobsBeforeKill: 100_000,
  settleMilliseconds: 6000,
  digestsPerLargeRequest: 65_536,
};
const aFewInBucket = { blobs: 5000, seconds: 0.2, mebibytes: 4, requests: 4, counted: 50 };
// bazel-remote queries the object store for every blob that it lacks.
const manyInBucket = { blobs: 20_000, seconds: 1, mebibytes: 256, requests: 20, counted: 2000 };
const briefly = { mebibytes: 4, seconds: 0.2 };
const thoroughly = { mebibytes: 1024, seconds: 3 };
const twenty = { clients: 20, blobMebibytes: 1, seconds: 1, isTogether: true };
const thousand = { clients: 1000, blobMebibytes: 64, seconds: 10, isTogether: false };

/** Each scenario runs in its own directory and returns its section of the report. */
const scenarios: Readonly<Record<string, (directory: string) => Promise<string>>> = {
  'small-writes': (directory) => compare(smallWrites(directory, quick ? 256 : 8192), effort),
  'http-writes': (directory) => compare(httpWrites(directory, quick ? 5000 : 40_000, quick ? 0.2 : 2), effort),
  downloads: (directory) => compare(downloads(directory, quick ? 4 : 1024), effort),
  uploads: (directory) => compare(uploads(directory, quick ? 4 : 256), effort),
  'http-downloads': (directory) => compare(httpDownloads(directory, quick ? 4 : 1024), effort),
  'http-uploads': (directory) => compare(httpUploads(directory, quick ? 4 : 256), effort),
  'small-downloads': (directory) => compare(smallDownloads(directory, quick ? 500 : 20_000), effort),
  'http-reads': (directory) => httpReads(directory, quick ? briefly : thoroughly, effort),
  ranges: (directory) => ranges(directory, quick ? briefly : { mebibytes: 4096, seconds: 3 }, effort),
  'ranges-by-name': (directory) =>
    rangesByName(
      directory,
      quick ? { ...briefly, namesCount: 8 } : { mebibytes: 256, namesCount: 1000, seconds: 2 },
      effort,
    ),
  's3-reads': (directory) =>
    s3Reads(
      directory,
      quick
        ? { rangesCount: 100, keysCount: 200, partsCount: 4 }
        : { rangesCount: 20_000, keysCount: 100_000, partsCount: 200 },
      effort,
    ),
  's3-writes': (directory) =>
    s3Writes(
      directory,
      quick
        ? { smallCount: 16, mediumCount: 1, checkpointMebibytes: 12 }
        : { smallCount: 8000, mediumCount: 64, checkpointMebibytes: 1024 },
      effort,
    ),
  'proven-reads': (directory) => provenReads(directory, quick ? 4 : 512, quick ? 64 : 4096, effort),
  negotiate: (directory) => compare(negotiations(directory, quick ? 4096 : 200_000, quick ? 2 : 32), effort),
  'many-blobs': (directory) => manyBlobs(directory, quick ? few : tenMillion),
  collection: (directory) => collection(directory, quick ? aFewFiles : { files, seconds: 1, waitsForScan: true, kept }),
  'first-deletion': (directory) => firstDeletion(directory, quick ? 1500 : 1_000_000, kept),
  'remote-cache': (directory) => remoteCache(directory, quick ? 0.005 : 1, effort),
  'http-cache': (directory) => httpCache(directory, quick ? 0.01 : 1, effort),
  'full-cache': (directory) => fullCache(directory, quick ? 8 : 1024),
  'cache-sizes': (directory) => cacheSizes(directory, quick ? [4, 8] : [1024, 8192], quick ? 100 : 4096),
  distance: (directory) => distance(directory, quick ? 1 : 96, effort),
  'rpc-protocols': (directory) => rpcProtocols(directory, quick ? 0.005 : 1, effort),
  'slow-senders': (directory) => slowSenders(directory, quick ? 4 : 500, quick ? 2 ** 16 : 2 ** 22, !quick),
  'cached-build': (directory) => cachedBuild(directory, quick ? 10 : 300, effort),
  tier: (directory) => tier(directory, quick ? 0.02 : 1, effort),
  buckets: (directory) => buckets(directory, quick ? aFewInBucket : manyInBucket, effort),
  'bucket-reads': (directory) => bucketReads(directory, quick ? 4 : 256, effort),
  'bucket-sizing': (directory) =>
    bucketSizing(directory, { blobs: quick ? 2000 : Number(flags.blobs ?? 1e6), waitsForMaintenance: !quick }),
  'bucket-idle': (directory) =>
    bucketIdle(directory, { objects: quick ? 100 : 200_000, seconds: quick ? 0.1 : 60, waitsForScan: !quick }),
  'sync-cold': (directory) => compare(syncs(directory, quick ? 200 : 50_000, false), effort),
  'sync-warm': (directory) => compare(syncs(directory, quick ? 200 : 50_000, true), effort),
  'directory-cache': async (directory) => {
    const small = quick && (await smallCorpus(join(directory, 'corpus'))).packages[0]!;
    const saved = small ? [{ path: '.', versions: small.versions }] : fetchedDirectories();
    return directoryCache(directory, saved, quick ? 200 : 250_000, effort);
  },
  backups: (directory) => backupsAndRestore(directory, quick ? 200 : 100_000),
  'slow-link': (directory) => withCorpus(directory, (corpus) => slowLink(directory, corpus)),
  'less-data': (directory) => withCorpus(directory, (corpus) => lessData(directory, corpus)),
  'cold-reads': (directory) =>
    withCorpus(directory, ({ executable }) =>
      coldReads(directory, executable, quick ? { seconds: 0.1, downloads: 1 } : { seconds: 1, downloads: 3 }, effort),
    ),
  'file-stores': (directory) => fileStores(oneServer, directory, quick ? 0.05 : 1.5, effort),
  'file-stores-replicated': (directory) => fileStores(threeReplicas, directory, quick ? 0.05 : 1.5, effort),
  'file-growth': (directory) => fileGrowth(directory, quick ? 50 : 20_000, effort),
  'large-files/edits': (directory) => largeFileEdits(directory, quick ? 24 : 8192),
  'large-files/directory': (directory) => editedDirectory(directory, quick ? 12 : 4096, quick ? 0.2 : 5),
  'large-files/versions': (directory) => storedVersions(directory, join(project, 'sdk/delta-cases.json'), quick),
  'large-files/seeks': (directory) => largeFileSeeks(directory, quick ? 8 : 256),
  'large-files/deletion': (directory) => largeFileDeletion(directory, quick ? 4 : 512),
  'large-files/full-disk': () => (quick ? largeFilesOnFullDisk(64, 2) : largeFilesOnFullDisk(4096, 10)),
  'large-files/segments': () => largeFileSegments(quick ? 20 : 5000),
  'file-clients': (directory) => fileClients(directory, quick ? 4 : 1024, effort),
  command: (directory) => command(directory, quick ? 4 : 768, quick ? 1 : 10, effort),
  metadata: (directory) => metadata(directory, quick ? 0.02 : 1),
  'postgres-files': (directory) =>
    postgresFiles(
      directory,
      quick ? { few: 10, many: 100, requests: 32 } : { few: 10_000, many: 1_000_000, requests: 2000 },
      effort,
    ),
  elections: (directory) => elections(directory, quick ? 1 : 30),
  placement: async () => (quick ? placements([10], 10) : placements([10, 30, 100, 1000, 5000], 1000)),
  replicas: (directory) => replicas(directory, quick ? 0.02 : 1, effort),
  idle: (directory) => idle(directory, quick ? [0, 1] : [0, 1, 2, 4], effort),
  memory: (directory) => memoryUnderLoad(directory, quick ? twenty : thousand),
};

const workplace = await mkdtemp(join(tmpdir(), 'cairn-bench-'));
// Also clean up after errors and signals.
process.on('exit', () => rmSync(workplace, { recursive: true, force: true, maxRetries: 3 }));

/** Runs a scenario and returns the text to print. */
async function run(name: string): Promise<string> {
  const directory = join(workplace, name);
  await mkdir(directory, { recursive: true });
  try {
    const before = loadavg()[0]!;
    const start = performance.now();
    const section = await scenarios[name]!(directory);
    const seconds = (performance.now() - start) / 1000;
    const part = formatRecorded(section, effort, before, seconds);
    if (!quick) await record(project, Object.keys(scenarios), name, part);
    return `${section}\n${name}: ${seconds.toFixed(1)} s\n`;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

const names = Object.keys(scenarios).filter(
  (name) => only === undefined || only === name || name.startsWith(`${only}/`),
);
if (names.length === 0) throw new Error(`unknown scenario ${only}; choose from ${Object.keys(scenarios).join(', ')}`);
const texts: string[] = [];
let printed = 0;
// A quick run mostly waits for processes to start, so it runs scenarios concurrently. It starts with the last, which
// take longest.
if (quick) shareServers(join(workplace, 'shared'));
await concurrently(quick ? 4 : 1, names.length, async (turn) => {
  const index = quick ? names.length - 1 - turn : turn;
  texts[index] = await run(names[index]!);
  for (let text = texts[printed]; text !== undefined; text = texts[++printed]) console.log(text);
});
await closeSharedServers();
