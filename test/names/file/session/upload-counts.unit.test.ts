import { expect, it, vi } from 'vitest';
import { systemClock } from '../../../../src/base/clock.js';
import { encodeWriter } from '../../../../src/base/names/writer.js';
import type { KeyValue } from '../../../../src/meta/kv.js';
import { accountUploadsCountMax, UploadCounts } from '../../../../src/names/file/session/upload-counts.js';

const rowOf = (account: string) => ({ by: encodeWriter({ account, credential: '', run: '' }) });

it("refuses an account's upload at the limit, until one of its others has ended", async () => {
  const item = { value: Buffer.from(JSON.stringify(rowOf('ci'))) } as unknown as KeyValue;
  let storedCount = accountUploadsCountMax - 2;
  const range = vi.fn(async () => ({ items: Array(storedCount).fill(item), more: false, revision: 1 }));
  const counts = new UploadCounts({ kv: { range }, clock: systemClock });
  for (const account of ['ci', 'ci', 'other']) await counts.add(rowOf(account));
  expect(range).toHaveBeenCalledOnce();
  storedCount += 2;
  await expect(counts.add(rowOf('ci'))).rejects.toMatchObject({ code: 'no_space' });
  await counts.add(rowOf('other'));
  storedCount--;
  await counts.add(rowOf('ci'));
});
