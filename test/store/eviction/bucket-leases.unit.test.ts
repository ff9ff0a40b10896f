import { expect, it } from 'vitest';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { BucketLeases } from '../../../src/store/eviction/bucket-leases.js';
import { Leases, shareLeases } from '../../../src/store/eviction/leases.js';

const [wanted, other] = ['wanted', 'other'].map((text) => digestBlob(Buffer.from(text)).hash);
const blobs = [wanted!, other!];
const keepSeconds = 60;

function openUse() {
  const shared = shareLeases(keepSeconds, 2 ** 10);
  const leases = new Leases(shared);
  const use = new BucketLeases(shared);
  return {
    use,
    findUsed: () => use.findUsed(blobs, 0),
    passSeconds(count: number) {
      for (let second = 0; second < count; second++) leases.advanceClock();
    },
  };
}

it('honors the leases of a server that stopped, and evicts nothing after one that crashed', async () => {
  const [first, second] = [openUse(), openUse()];
  await first.use.begin('first', []);
  expect(first.findUsed()).toEqual(blobs);
  first.passSeconds(keepSeconds + 1);
  first.use.want(wanted!);
  await second.use.begin('second', ['first']);
  expect(second.findUsed()).toEqual([]);

  const { inherit } = second.use.onNodeGone('first');
  expect(second.findUsed()).toEqual(blobs);
  inherit(first.use.leave());
  expect(second.findUsed()).toEqual([wanted]);
  second.passSeconds(keepSeconds + 2);
  expect(second.findUsed()).toEqual([]);

  second.use.onNodeGone('third').inherit(new Uint8Array(1));
  expect(second.findUsed()).toEqual(blobs);
  second.passSeconds(keepSeconds);
  expect(second.findUsed()).toEqual([]);
});

it('evicts nothing when a server rejoins, and no peer knows the leases that were granted meanwhile', async () => {
  const { use, findUsed, passSeconds } = openUse();
  expect(await use.begin('1', ['peer'])).toBeUndefined();
  expect(await use.begin('2', ['peer'])).toBe('1');
  expect(findUsed()).toEqual([]);
  await use.begin('3', []);
  expect(findUsed()).toEqual(blobs);
  passSeconds(keepSeconds);
  expect(findUsed()).toEqual([]);
});

it('evicts again once a crashed server is back with its leases', async () => {
  const { use, findUsed, passSeconds } = openUse();
  await use.begin('own', []);
  passSeconds(keepSeconds + 1);
  const ended = use.onNodeGone('crashed');
  expect([ended.isUnknown(), findUsed()]).toEqual([true, blobs]);
  ended.onResumed();
  expect([ended.isUnknown(), findUsed()]).toEqual([false, []]);
});

it('evicts nothing after joining if every server that knew the earlier leases has crashed', async () => {
  const { use, findUsed, passSeconds } = openUse();
  await use.begin('own', ['first', 'second']);
  use.onNodeGone('first').onResumed();
  expect(findUsed()).toEqual([]);
  use.onNodeGone('second').onResumed();
  expect(findUsed()).toEqual(blobs);
  passSeconds(keepSeconds + 1);
  expect(findUsed()).toEqual([]);
});

it('pauses eviction once after a crash, however often servers are replaced meanwhile', async () => {
  let server = openUse();
  await server.use.begin('0', ['crashed']);
  server.use.onNodeGone('crashed');
  const pauses: number[] = [];
  for (let turn = 1; turn <= 4; turn++) {
    const next = openUse();
    server.passSeconds(keepSeconds / 3);
    await next.use.begin(`${turn}`, [`${turn - 1}`]);
    next.use.onNodeGone(`${turn - 1}`).inherit(server.use.leave());
    server = next;
    pauses.push(server.use.pauseSeconds);
    expect(server.findUsed()).toEqual(turn < 4 ? blobs : []);
  }
  expect(pauses).toEqual([41, 22, 3, 0]);
});
