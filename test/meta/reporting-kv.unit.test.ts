import { expect, it, vi } from 'vitest';
import { everyKey, prefixRange, present, textKey } from '../../src/meta/keys.js';
import type { KeyRange, Operation } from '../../src/meta/kv.js';
import { reportingKv } from '../../src/meta/reporting-kv.js';
import { memoryKv } from '../support/access/accounts.js';

const put = (key: string): Operation => ({ kind: 'put', key: textKey(key), value: new Uint8Array(0) });
const remove = (range: KeyRange): Operation => ({ kind: 'delete', range });
const between = (start: string, end: string) => ({ start: textKey(start), end: textKey(end) });

it.each<{ name: string; operation: Operation; want: number }>([
  { name: 'a put below the prefix', operation: put('b/1'), want: 1 },
  { name: 'a put beside it', operation: put('b0'), want: 0 },
  { name: 'a read', operation: { kind: 'range', range: everyKey }, want: 0 },
  { name: 'the deletion of a key', operation: remove({ start: textKey('b/1') }), want: 1 },
  { name: 'the deletion of all keys', operation: remove(everyKey), want: 1 },
  { name: 'a deletion that overlaps', operation: remove(between('a', 'b/1')), want: 1 },
  { name: 'a deletion before it', operation: remove(between('a', 'b/')), want: 0 },
  { name: 'a deletion after it', operation: remove(prefixRange(textKey('b0'))), want: 0 },
])('reports $name $want times in each branch', async ({ operation, want }) => {
  const onChange = vi.fn();
  const kv = reportingKv(await memoryKv(), [textKey('b/')], onChange);
  await kv.txn({ success: [operation] });
  await kv.txn({ compares: [present(textKey('none'))], success: [], failure: [operation] });
  expect(onChange).toHaveBeenCalledTimes(2 * want);
});

it('reports only when the transaction has ended, also with an error', async () => {
  const onChange = vi.fn();
  const kv = reportingKv(await memoryKv(), [textKey('b/')], onChange);
  await kv.close();
  const failing = kv.txn({ success: [put('b/1')] });
  expect(onChange).not.toHaveBeenCalled();
  await expect(failing).rejects.toMatchObject({ code: 'unavailable' });
  expect(onChange).toHaveBeenCalledOnce();
});
