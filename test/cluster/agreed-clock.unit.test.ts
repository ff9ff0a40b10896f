import { expect, it, onTestFinished } from 'vitest';
import { CairnError } from '../../src/base/errors.js';
import { AgreedClock } from '../../src/cluster/agreed-clock.js';
import { clockCheck } from '../../src/server/health/clock-check.js';
import { ManualClock } from '../support/time/manual-clock.js';
import { settle } from '../support/time/settle.js';

const day = 86_400_000;
/** The error of a clock in days, or why it cannot be read. A clock in brackets can be read only through the metadata. */
type Peer = number | [number] | 'unreachable' | 'offline';

async function begin(own: number, ...peers: Peer[]) {
  const [time, clocks] = [new ManualClock(), { own, peers }];
  const agreed = new AgreedClock({
    now: () => time.now() + clocks.own * day,
    monotonic: time.monotonic,
    after: time.after.bind(time),
  });
  onTestFinished(() => agreed.close());
  await agreed.follow({
    others: () => clocks.peers.map((peer, at) => ({ nodeId: `${at}`, isOnline: peer !== 'offline' })),
    onChange: () => () => {},
    async timeOf(nodeId) {
      const peer = clocks.peers[Number(nodeId)];
      if (typeof peer === 'number') return time.now() + peer * day;
      throw new CairnError('unavailable', 'no time');
    },
    async indirectTimeOf(nodeId) {
      const peer = clocks.peers[Number(nodeId)];
      if (Array.isArray(peer)) return time.now() + peer[0] * day;
      throw new CairnError('unavailable', 'no time');
    },
  });
  const errors = () => {
    const { now, earliest } = agreed.read();
    return [now, earliest].map((each) => (each === 0 ? 'never' : (each - time.now()) / day));
  };
  const readAgain = async () => {
    time.advance(10_000);
    await settle();
  };
  return { clocks, errors, readAgain, reports: () => clockCheck(agreed).read(false) };
}

it.each<{ own: number; peers: Peer[]; want: unknown[] }>([
  { own: 8, peers: [], want: [8, 8] },
  { own: 8, peers: [0, 0], want: [0, 0] },
  { own: -8, peers: [0, 0], want: [0, 0] },
  { own: 0, peers: [8, 0], want: [0, 0] },
  { own: 0, peers: [0, -8, 0], want: [0, 0] },
  { own: 8, peers: [0, 'offline'], want: [8, 0] },
  { own: -8, peers: [0], want: [0, -8] },
  { own: 8, peers: ['offline', 'offline', 'offline', 'offline', 0, 0], want: [0, 0] },
  { own: 8, peers: ['unreachable'], want: [8, 'never'] },
  { own: 0, peers: [[0]], want: [0, 0] },
  { own: 8, peers: [[0]], want: [8, 0] },
  { own: 8, peers: [[0], [0]], want: [0, 0] },
  { own: 0, peers: ['offline'], want: [0, 0] },
  { own: 0, peers: [2 ** -12, 2 ** -12], want: [0, 0] },
])('starts with the error $own beside $peers', async ({ own, peers, want }) => {
  expect((await begin(own, ...peers)).errors()).toEqual(want);
});

it.each([8, -8])('outvotes a jump by %i days at once, and follows a jump of all clocks', async (jump) => {
  const { clocks, errors, readAgain } = await begin(0, 0, 0);
  clocks.own = jump;
  expect(errors()).toEqual([0, 0]);
  clocks.peers = [jump, jump];
  await readAgain();
  expect(errors()).toEqual([jump, jump]);
});

it.each([
  { own: 8, peer: 0, want: [0, 0] },
  { own: -8, peer: 0, want: [0, -8] },
  { own: 0, peer: 8, want: [0, 0] },
  { own: 0, peer: -8, want: [0, -8] },
  { own: 8, peer: 'offline' as const, want: [8, 0] },
])('knows which of two clocks has jumped: $own or $peer', async ({ own, peer, want }) => {
  const { clocks, errors, readAgain } = await begin(0, 0);
  Object.assign(clocks, { own, peers: [peer] });
  await readAgain();
  expect(errors()).toEqual(want);
});

it.each<{ peer: Peer; cause: string }>([
  { peer: 'unreachable', cause: 'compare its clock with no other' },
  { peer: [-8], cause: 'clocks of the nodes disagree' },
])('reports why expiry is suspended beside $peer, unless that is brief', async ({ peer, cause }) => {
  const { clocks, readAgain, reports } = await begin(0, peer);
  await readAgain();
  expect(reports()).toEqual([]);
  await readAgain();
  expect(reports()).toMatchObject([{ code: 'expiry_suspended', message: expect.stringContaining(cause) }]);
  clocks.peers = [[0]];
  await readAgain();
  expect(reports()).toEqual([]);
});
