import { expect, it } from 'vitest';
import { crc32Text } from '../../../src/base/node/crc32.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { replaceFile } from '../../../src/lib/log/replace-file.js';
import { beforePart, emptyScrubRecord, scrubFile, scrubPartCount } from '../../../src/store/cas/scrub-record.js';
import { FaultFileSystem } from '../../support/fault-file-system.js';

const { hash } = digestBlob(Buffer.from('hello'));
const full = {
  lookedAt: Array.from({ length: scrubPartCount }, (_, part) => 1_800_000_000_000 + part),
  unreadable: Array.from({ length: scrubPartCount }, () => 4_000_000_000),
  underWay: { part: 255, began: 1_800_000_000_000, after: hash, unreadable: 3 },
};

it.each([emptyScrubRecord, full, { ...full, underWay: { ...full.underWay, after: undefined } }])(
  'is read as it was written (%#)',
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
  expect(record).toEqual({ lookedAt: [5], unreadable: [0], underWay: { part: 7, began: 9, unreadable: 2 } });
  await file.write(record!);
  const written = Buffer.alloc(stored.length);
  await (await fs.open('/data/scrub', 'read'))!.read(written, 0);
  expect(written).toEqual(stored);
});

it('is not believed when any of its bytes has changed', async () => {
  const fs = new FaultFileSystem(1);
  await fs.makeDirectory('/data');
  const place = scrubFile(fs, '/data');
  await place.write({ ...emptyScrubRecord, underWay: full.underWay });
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

it('knows where each part begins', () => {
  expect(beforePart(0)).toBeUndefined();
  expect(Buffer.from(beforePart(1)!).toString('hex')).toBe(`00${'f'.repeat(62)}`);
  expect(beforePart(255)![0]).toBe(254);
});
