import { expect, it } from 'vitest';
import { encodeObjectRow, objectKey } from '../../../../src/store/bucket/format/commit-log-rows.js';
import { InlineObjects } from '../../../../src/store/bucket/log/inline-objects.js';
import { OpenReads } from '../../../../src/store/bucket/log/open-reads.js';
import { openMemoryKv } from '../../../support/servers/retained.js';

it('holds the read watermark during an upload, so that a replaced object is deleted only afterwards', async () => {
  const [name, kv] = ['log/session/1', await openMemoryKv()];
  const row = { bytes: 4, contentsBytes: 4, contents: new Uint8Array(4), packedAt: 1 };
  await kv.txn({ success: [{ kind: 'put', key: objectKey(name), value: encodeObjectRow(row) }] });
  let applied = 1;
  const reads = new OpenReads(() => applied);
  const watermarks: number[] = [];
  const put = async () => {
    applied++;
    watermarks.push(reads.oldest);
  };
  const inline = new InlineObjects({ kv, objects: { put }, rows: { has: () => true }, reads });
  inline.add(name);
  await inline.save(() => {});
  expect([...watermarks, reads.oldest]).toEqual([1, 2]);
  await kv.close();
});
