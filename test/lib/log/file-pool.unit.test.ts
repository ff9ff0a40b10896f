import { expect, it } from 'vitest';
import type { RecordPlace } from '../../../src/lib/log/record.js';
import { FaultFileSystem } from '../../support/disk/fault-file-system.js';
import { append, numbered, openLog, payloadOf, readPayload, segmentPath } from './harness.js';

const options = { segmentBytesTarget: 1, openSegmentsCountMax: 4 };

/** Each record has a segment of its own. */
async function logOf(count: number) {
  const fs = new FaultFileSystem();
  const { log } = await openLog(fs, options);
  const places: RecordPlace[] = [];
  for (let id = 0; id < count; id++) places.push(await append(log, numbered(id)));
  return { fs, log, places };
}

it('writes, replays and reads many segments with few descriptors', async () => {
  const { fs, log: first, places } = await logOf(100);
  expect(fs.openPaths()).toHaveLength(4);
  await first.close();
  const { log, visited } = await openLog(fs, options);
  expect([visited.length, fs.openPaths().length]).toEqual([100, 4]);
  const payloads = await Promise.all(places.map((place) => readPayload(log, place)));
  expect(payloads).toEqual(places.map((_, id) => payloadOf(id, 100)));
  await append(log, numbered(100));
  expect(fs.openPaths()).toHaveLength(4);
  await log.close();
  expect(fs.openPaths()).toEqual([]);
});

it('keeps a record readable whose segment is closed, and then removed', async () => {
  const { fs, log, places } = await logOf(10);
  const reader = await log.openRecord(places[0]!, 0);
  const readOthers = async () => {
    for (const place of places.slice(1)) await readPayload(log, place);
  };
  await readOthers();
  expect(fs.openPaths()).not.toContain(segmentPath(1));
  await log.remove(1);
  await readOthers();
  expect(await reader.read({ start: 0, end: 100 })).toEqual(payloadOf(0, 100));
  await Promise.all([reader.close(), log.close()]);
  expect(fs.openPaths()).toEqual([]);
});

it('does not take a closed segment whose file is gone for a removed or damaged one', async () => {
  const { fs, log, places } = await logOf(10);
  await fs.remove(segmentPath(1));
  await expect(readPayload(log, places[0]!)).rejects.toMatchObject({ code: 'storage' });
  await log.close();
});
