import { expect, it } from 'vitest';
import type { AuditEntry } from '../../../src/api/audit/audit-entry.js';
import {
  AuditLog,
  auditBurstCountMax,
  auditRepeatsCountMax,
  auditTextCharactersMax,
} from '../../../src/api/audit/audit-log.js';
import { HeldClock } from '../../support/access/accounts.js';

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
  for (let count = 0; count < 5000; count++) log.record({ ...refusal, address: `::${count + 2}` });
  log.record({ ...refusal, account: 'ann' });
  log.record({ ...refusal, event: 'delete', outcome: 'ok' });
  clock.pass(1000);
  log.record(refusal);
  expect((await close()).slice(auditBurstCountMax)).toMatchObject([
    { account: 'ann' },
    { event: 'delete' },
    { event: 'refused' },
    { event: 'dropped', kind: 'refused anonymous', count: 5000 - auditBurstCountMax },
  ]);
});

it('gives each account a budget, which its links and revoked tokens do not share', async () => {
  const { log, close } = open();
  const denied = { ...refusal, account: 'ci', outcome: 'permission_denied' };
  for (let count = 0; count < 2000; count++) log.record({ ...denied, address: `::${count + 2}` });
  const others = [{ account: 'ann' }, { credential: 'link:1' }, { outcome: 'unauthenticated' }];
  for (const other of others) log.record({ ...denied, ...other });
  expect((await close()).slice(auditBurstCountMax)).toMatchObject([
    ...others,
    { event: 'dropped', kind: 'refused', account: 'ci', count: 2000 - auditBurstCountMax },
  ]);
});

it('counts repeated refusals in one line', async () => {
  const { log, close } = open();
  const caller = { account: 'ci', credential: 'token:1' };
  for (let key = 0; key < 2000; key++) log.record({ ...refusal, ...caller, details: { path: `/${key}` } });
  log.record({ ...refusal, ...caller, method: 'DELETE /' });
  expect((await close()).slice(auditRepeatsCountMax)).toMatchObject([
    { method: 'DELETE /' },
    { event: 'refused', ...caller, method: 'GET /', count: 2000 - auditRepeatsCountMax },
  ]);
});

it('shortens long texts and lists', async () => {
  const { log, close } = open();
  log.record({ ...refusal, details: { path: 'x'.repeat(9000), hashes: Array(136).fill('a') } });
  const [{ path, hashes }] = await close();
  expect([path.length, hashes.at(-1)]).toEqual([auditTextCharactersMax + 1, 'and 36 more']);
});

it('reports the lines that the disk refused, once it takes lines again', async () => {
  const { log, errors, close } = open(1);
  log.record(refusal);
  await expect.poll(() => errors).toHaveLength(1);
  expect(await close()).toMatchObject([{ event: 'dropped', kind: 'unwritten', count: 1 }]);
});
