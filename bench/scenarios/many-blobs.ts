// A server with ten million blobs: find-missing throughput, memory per blob, startup time after a clean stop and after
// `kill -9`, and the longest event loop turn. The table, index and log are real, but the rows have no data behind them.
// Rates are per second of the server's CPU time.

import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Level } from 'level';
import { type BlobHash, type Digest, toDigest, toHash } from '../../src/base/digest.js';
import { systemRandom } from '../../src/base/random.js';
import { connect } from '../../src/client/client.js';
import { encodeDigests } from '../../src/client/transport/message.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { nodeFileSystem } from '../../src/lib/log/node-file-system.js';
import { tablePath } from '../../src/store/cas/load-known.js';
import { BlobTable } from '../../src/store/cas/rows/blob-table.js';
import {
  encodeRow,
  encodeRowKey,
  encodeState,
  encodeUsage,
  rowChecksum,
  stateKey,
  usageKey,
} from '../../src/store/cas/rows/index-row.js';
import { LevelIndex } from '../../src/store/cas/rows/level-index.js';
import { saveTable } from '../../src/store/cas/rows/table-file.js';
import { exchange, grpcHeaders, openSession } from '../http2-client.js';
import { openBenchStore } from '../local-store.js';
import { longestTurn, spawnMetered } from '../longest-turn.js';
import { processorSeconds, residentMib, type ServerProcess } from '../processes.js';
import { formatBudget, formatNumber } from '../report.js';
import { openCairn } from '../servers.js';

const method = '/zako.v1.cas.ContentAddressableStorage/NegotiateBlobs';
const digestsPerMessage = 8192;
const blobBytes = 64;
const rowsPerBatch = 50_000;

export interface ManyBlobsOptions {
  readonly blobs: number;
  /** Messages per measured run. */
  readonly messages: number;
  /** Blobs that are stored before the kill. */
  readonly blobsBeforeKill: number;
  /** Time allowed for those blobs to reach the index. */
  readonly settleMilliseconds: number;
  /** Digests in each of the large requests that could block the event loop. */
  readonly digestsPerLargeRequest: number;
}

/** A section of the report. */
export async function manyBlobs(directory: string, options: ManyBlobsOptions): Promise<string> {
  const rows: string[] = [];
  const row = (what: string, measured: string, budget = '') => rows.push(`| ${what} | ${measured} | ${budget} |`);
  const atMost = (value: number, most: number) => `≤ ${most}${value > most ? ' **missed**' : ''}`;

  const asked = formatNumber(options.digestsPerLargeRequest);
  const empty = await openCairn(join(directory, 'empty'));
  const emptyMib = await residentMib(empty);
  await empty.close();

  const data = join(directory, 'many');
  const { present, tableBytes } = await fill(data, options.blobs);
  const started = () => startMetered(data);

  let { server, seconds, elapsed } = await started();
  try {
    row('start after a clean stop, seconds (CPU seconds)', seconds, atMost(elapsed, 10));
    const negotiated = await negotiate(server, present, options.messages);
    row(
      'digests per second and core, half of them missing',
      formatNumber(negotiated),
      formatBudget(negotiated, 1_000_000),
    );
    const bytes = tableBytes / options.blobs;
    row('table, bytes of memory for each blob', bytes.toFixed(1), atMost(bytes, 64));
    const resident = (((await residentMib(server)) - emptyMib) * 2 ** 20) / options.blobs;
    row('resident memory above that of an empty server, bytes for each blob', resident.toFixed(1));
    const longest = await longestTurn(server, data, () =>
      negotiateLarge(server, present, options.digestsPerLargeRequest),
    );
    row(`longest turn during requests of ${asked} digests, ms`, longest.toFixed(1), atMost(longest, 10));
    const writing = await longestTurn(server, data, async () => {
      await write(server, options.blobsBeforeKill);
      await sleep(options.settleMilliseconds);
    });
    row('longest turn while small blobs are written and indexed, ms', writing.toFixed(1), atMost(writing, 10));
  } finally {
    await server.kill();
  }

  ({ server, seconds, elapsed } = await started());
  row(
    `start after ${formatNumber(options.blobsBeforeKill)} more blobs and kill -9, seconds (CPU seconds)`,
    seconds,
    atMost(elapsed, 10),
  );
  await server.close();

  await rm(tablePath(data, 'clean'));
  ({ server, seconds } = await startMetered(data, ['--index-memory', `${Math.ceil(options.blobs / 2 ** 15)}MiB`]));
  try {
    row('start without a saved table, memory for four in ten rows, seconds (CPU seconds)', seconds);
    const negotiated = await negotiate(server, present, Math.ceil(options.messages / 8));
    row('then digests per second and core, half of them missing', formatNumber(negotiated));
    const longest = await longestTurn(server, data, () =>
      negotiateLarge(server, present, options.digestsPerLargeRequest),
    );
    row(`then longest turn during requests of ${asked} digests, ms`, longest.toFixed(1), atMost(longest, 10));
  } finally {
    await server.close();
  }
  return [
    `## Many: ${formatNumber(options.blobs)} blobs`,
    '',
    'Rows without data, in a real table, index and log. This process sends the requests on one stream. Rates and event loop turns are in server CPU time. Writes are acknowledged once the log is synced.',
    '',
    '| | measured | budget |',
    '|---|---:|---|',
    ...rows,
    '',
  ].join('\n');
}

/** Builds a cleanly stopped store whose rows all point into its first segment. Returns a sample of the hashes. */
async function fill(data: string, blobs: number): Promise<{ present: BlobHash[]; tableBytes: number }> {
  const store = await openBenchStore(data);
  await store.write(randomBytes(blobBytes));
  await store.close();
  const table = BlobTable.create(systemRandom);
  const present: BlobHash[] = [];
  const index = await LevelIndex.open(join(data, 'index'));
  const position = (await index.position())!;
  const [first] = await index.list(undefined, 1);
  const usage = await index.usage();
  await index.close();
  table.set(first!.hash, first!.row);
  let sum = rowChecksum(encodeRow(encodeRowKey(first!.hash), first!.row));
  // Bypass `LevelIndex`, which reads the old row before each write.
  const db = new Level<Uint8Array, Uint8Array>(join(data, 'index'), { keyEncoding: 'view', valueEncoding: 'view' });
  await db.open();
  for (let done = 0; done < blobs; done += rowsPerBatch) {
    const bytes = randomBytes(32 * rowsPerBatch);
    const batch = db.batch();
    for (let i = 0; i < Math.min(rowsPerBatch, blobs - done); i++) {
      // Ascending hashes, because LevelDB ingests sorted keys many times faster. The table and filter use only the last
      // bytes.
      bytes.writeUInt32BE(Math.floor(((done + i) / blobs) * 2 ** 32), 32 * i);
      const hash = toHash(new Uint8Array(bytes.buffer, bytes.byteOffset + 32 * i, 32));
      const row = { size: blobBytes, segment: 1, offset: 8 * (done + i), large: false };
      const key = encodeRowKey(hash);
      const value = encodeRow(key, row);
      sum = (sum + rowChecksum(value)) % 2 ** 32;
      batch.put(key, value);
      table.set(hash, row);
      usage.addBlob(row);
      if (i % 50 === 0) present.push(toHash(hash.slice()));
    }
    await batch.write();
  }
  const state = encodeState({ position, count: usage.blobs, sum });
  await db.batch([
    { type: 'put', key: stateKey, value: state },
    { type: 'put', key: usageKey, value: encodeUsage(usage) },
  ]);
  await db.close();
  await saveTable(nodeFileSystem, tablePath(data, 'clean'), {
    table,
    filter: undefined,
    isComplete: true,
    position,
    closing: () => ({ indexedTo: position, hidden: [] }),
    indexed: async () => {},
    isStopped: () => false,
  });
  return { present, tableBytes: table.byteLength };
}

async function startMetered(
  data: string,
  flags: readonly string[] = [],
): Promise<{ server: ServerProcess; seconds: string; elapsed: number }> {
  const start = performance.now();
  const server = await spawnMetered(data, flags, { env: { UV_THREADPOOL_SIZE: '32' } });
  const elapsed = (performance.now() - start) / 1000;
  return { server, elapsed, seconds: `${elapsed.toFixed(1)} (${(await processorSeconds(server)).toFixed(1)})` };
}

function makeRequest(present: readonly BlobHash[], count: number): Uint8Array {
  const digests: Digest[] = Array.from({ length: count }, (_, i) => {
    const hash = i % 2 === 0 ? present[Math.floor(Math.random() * present.length)]! : toHash(randomBytes(32));
    return toDigest(hash, blobBytes);
  });
  return encodeDigests(digests);
}

/** Returns digests per second of CPU time. */
async function negotiate(server: ServerProcess, present: readonly BlobHash[], messages: number): Promise<number> {
  const requests = Array.from({ length: Math.min(messages, 32) }, () => makeRequest(present, digestsPerMessage));
  // Connect only now: building the requests can take ten seconds, after which the server drops a silent connection.
  const session = await openSession(server.url);
  const asked = Array.from({ length: messages }, (_, i) => requests[i % requests.length]!);
  await exchange(session, grpcHeaders(method), asked.slice(0, Math.ceil(messages / 2)));
  const before = await processorSeconds(server);
  await exchange(session, grpcHeaders(method), asked);
  const rate = (messages * digestsPerMessage) / ((await processorSeconds(server)) - before);
  session.close();
  return rate;
}

/** Sends large requests on four concurrent streams. */
async function negotiateLarge(server: ServerProcess, present: readonly BlobHash[], digests: number): Promise<void> {
  const requests = Array.from({ length: 4 }, () => makeRequest(present, digests));
  const session = await openSession(server.url);
  await Promise.all(requests.map((asked) => exchange(session, grpcHeaders(method), [asked, asked, asked])));
  session.close();
}

async function write(server: ServerProcess, count: number): Promise<void> {
  const client = connect(server.url);
  function* blobs() {
    for (let i = 0; i < count; i++) {
      const bytes = randomBytes(blobBytes);
      yield { digest: digestBlob(bytes), open: () => bytes };
    }
  }
  await client.putMany(blobs());
  client.close();
}
