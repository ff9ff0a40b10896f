import { expect, it } from 'vitest';
import type { AuditEntry } from '../../../src/api/audit/audit-entry.js';
import { AuditLog } from '../../../src/api/audit/audit-log.js';
import { limits } from '../../../src/base/limits.js';
import { HeldClock } from '../../support/accounts.js';

const refusal: AuditEntry = {
  event: 'refused',
  address: '::1',
  method: 'GET /',
  outcome: 'unauthenticated',
  details: {},
};

function open(failuresCount = 0) {
  const [clock, errors] = [new HeldClock(), [] as object[]];
  let text = '';
  const append = async (more: string) => {
    if (failuresCount-- > 0) throw new Error('no space');
    text += more;
  };
  const log = new AuditLog({ append, clock, logger: { error: (fields) => errors.push(fields), warn: () => {} } });
  const close = () =>
    log.close().then(() =>
      text
        .trimEnd()
        .split('\n')
        .map((line) => JSON.parse(line)),
    );
  return { log, clock, errors, close };
}

it('counts what it drops of a flood, and still takes the other kinds', async () => {
  const { log, clock, close } = open();
  for (let count = 0; count < 5000; count++) log.record(refusal);
  log.record({ ...refusal, account: 'ann' });
  log.record({ ...refusal, event: 'delete', outcome: 'ok' });
  clock.pass(1000);
  log.record(refusal);
  expect((await close()).slice(limits.auditBurstCountMax)).toMatchObject([
    { account: 'ann' },
    { event: 'delete' },
    { event: 'refused' },
    { event: 'dropped', kind: 'refused anonymous', count: 5000 - limits.auditBurstCountMax },
  ]);
});

it('shortens long texts and lists', async () => {
  const { log, close } = open();
  log.record({ ...refusal, details: { path: 'x'.repeat(9000), hashes: Array(100).fill('a') } });
  const [{ path, hashes }] = await close();
  expect([path.length, hashes.at(-1)]).toEqual([limits.auditTextCharactersMax + 1, 'and 36 more']);
});

it('reports the lines that the disk refused, once it takes lines again', async () => {
  const { log, errors, close } = open(1);
  log.record(refusal);
  await expect.poll(() => errors).toHaveLength(1);
  expect(await close()).toMatchObject([{ event: 'dropped', kind: 'unwritten', count: 1 }]);
});
