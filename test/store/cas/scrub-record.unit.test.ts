import { expect, it } from 'vitest';
import { crc32Text } from '../../../src/base/node/crc32.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { replaceFile } from '../../../src/lib/log/replace-file.js';
import { emptyScrubRecord, hashBeforeRange, scrubFile, scrubRangeCount } from '../../../src/store/cas/scrub-record.js';
import { FaultFileSystem } from '../../support/disk/fault-file-system.js';

const { hash } = digestBlob(Buffer.from('hello'));
const full = {
  checkedAt: Array.from({ length: scrubRangeCount }, (_, range) => 1_800_000_000_000 + range),
  unreadable: Array.from({ length: scrubRangeCount }, () => 4_000_000_000),
  inProgress: { range: 255, began: 1_800_000_000_000, after: hash, unreadable: 3 },
};

it.each([emptyScrubRecord, full, { ...full, inProgress: { ...full.inProgress, after: undefined } }])(
  'round-trips (%#)',
  async (record) => {
    const fs = new FaultFileSystem(1);
    await fs.makeDirectory('/data');
    const place = scrubFile(fs, '/data');
    expect(await place.read()).toBeUndefined();
    await place.write(record);
    expect(await place.read()).toEqual(record);
  },
);

it('reads and writes the property names that releases have stored', async () => {
  const fs = new FaultFileSystem(1);
  await fs.makeDirectory('/data');
  const line = '{"version":1,"lookedAt":[5],"unreadable":[0],"underWay":{"part":7,"began":9,"unreadable":2}}';
  const stored = Buffer.from(`${line}\n${crc32Text(Buffer.from(line))}\n`);
  await replaceFile(fs, '/data/scrub', stored);
  const file = scrubFile(fs, '/data');
  const record = await file.read();
  expect(record).toEqual({ checkedAt: [5], unreadable: [0], inProgress: { range: 7, began: 9, unreadable: 2 } });
  await file.write(record!);
  const written = Buffer.alloc(stored.length);
  await (await fs.open('/data/scrub', 'read'))!.read(written, 0);
  expect(written).toEqual(stored);
});

it('is refused if any byte has changed', async () => {
  const fs = new FaultFileSystem(1);
  await fs.makeDirectory('/data');
  const place = scrubFile(fs, '/data');
  await place.write({ ...emptyScrubRecord, inProgress: full.inProgress });
  const flip = (at: number) =>
    fs.damage('/data/scrub', (bytes) => {
      bytes[at]! ^= 1;
    });
  const length = await (await fs.open('/data/scrub', 'read'))!.size();
  for (let at = 0; at < length; at += 7) {
    flip(at);
    await expect(place.read(), `byte ${at}`).rejects.toMatchObject({ code: 'corrupt' });
    flip(at);
  }
});

it('finds the hash before each range', () => {
  expect(hashBeforeRange(0)).toBeUndefined();
  expect(Buffer.from(hashBeforeRange(1)!).toString('hex')).toBe(`00${'f'.repeat(62)}`);
  expect(hashBeforeRange(255)![0]).toBe(254);
});
