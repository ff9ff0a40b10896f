// `cairn serve` on a bucket in memory that seems to have CAIRN_BENCH_OBJECTS full packs. Each has one entry, and only its
// table of contents can be read. That is computed on demand, so the process holds little more than a real server would.

import { Command } from 'commander';
import { systemClock as clock } from '../src/base/clock.js';
import { bucketLimits } from '../src/base/limits/bucket.js';
import { systemRandom as random } from '../src/base/random.js';
import type { ByteRange } from '../src/base/range.js';
import { addServerFlags, configOf } from '../src/cli/serve/server-flags.js';
import { digestBlob } from '../src/lib/blake3/hasher.js';
import type { StoredObject } from '../src/lib/object-store/object-store.js';
import { PostgresKv } from '../src/meta/postgres/postgres-kv.js';
import { encodeObjectRow, objectKey } from '../src/store/bucket/format/commit-log-rows.js';
import { logFolder, logName } from '../src/store/bucket/format/log-names.js';
import { encodeLogObject } from '../src/store/bucket/format/log-object.js';
import { MemoryObjectStore } from '../test/support/bucket/memory-object-store.js';
import { untilTaskRests } from './server-tasks.js';

// Only the built server finds its package's files.
const built = new URL('../../dist/server/server.js', import.meta.url);
const { startServer }: typeof import('../src/server/server.js') = await import(built.href);

const session = '0123456789abcdef';
const [size, listPageCount, rowsPerTransaction] = [0.75 * bucketLimits.bucketPackBytesMax, 1000, 100];
const nameOf = (number: number) => logName(session, `${number}`, number);
let count = 0;

function contentsOf(name: string): Uint8Array {
  const entry = { kind: 'packed', hash: digestBlob(Buffer.from(name)).hash, size, collectable: undefined } as const;
  return encodeLogObject(name, { revision: 0, replaces: [] }, [{ entry }]).contents;
}

class ImaginedBucket extends MemoryObjectStore {
  override async get(name: string, range?: ByteRange): Promise<Uint8Array | undefined> {
    await new Promise(setImmediate);
    return name.startsWith(logFolder + session) ? contentsOf(name) : super.get(name, range);
  }

  override async *list(prefix: string): AsyncGenerator<StoredObject> {
    yield* super.list(prefix);
    for (let number = 0; prefix === logFolder && number < count; number++) {
      if (number % listPageCount === 0) await new Promise(setImmediate);
      yield { name: nameOf(number), sizeBytes: size };
    }
  }

  override async close(): Promise<void> {}
}

const command = new Command();
addServerFlags(command);
const config = configOf(command.parse(process.argv.slice(3), { from: 'user' }));
const objects = new ImaginedBucket();
const start = () => startServer({ ...config, bucket: { ...config.bucket!, objects } });

async function prepare(): Promise<void> {
  await (await start()).close();
  const environment = { variables: {}, homeDirectory: config.data, clock, random };
  const kv = await PostgresKv.open({ url: command.opts().postgres, schema: 'cairn', ...environment });
  const contentsBytes = contentsOf(nameOf(0)).length;
  const value = encodeObjectRow({
    bytes: contentsBytes + size,
    contentsBytes,
    contents: undefined,
    packedAt: undefined,
  });
  const put = () => ({ kind: 'put', key: objectKey(nameOf(count++)), value }) as const;
  while (count < Number(process.env.CAIRN_BENCH_OBJECTS))
    await kv.txn({ success: Array.from({ length: rowsPerTransaction }, put) });
  await kv.close();
  if (count < bucketLimits.sortedRuns.uncoveredObjectsMax) return;
  const server = await start();
  await untilTaskRests(server.listeners[0]!.url, 'bucket-runs');
  await server.close();
}

await prepare();
console.log(`listening on ${(await start()).listeners[0]!.url}`);
