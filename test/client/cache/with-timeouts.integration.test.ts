// Saves and restores over a link that is slow or frozen, with a clock that the link moves.

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { CairnClient } from '../../../src/client/cairn-client.js';
import { openNodeTransport } from '../../../src/client/node-transport.js';
import { jobWith, listing, saveDeps } from '../../support/build-caches/cache-jobs.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { type Served, serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { settle } from '../../support/time/settle.js';

const data = suiteDirectory('entry-timeouts');
const random = seededRandom(1);
const bytesPerSecond = 32_768;
let served: Served;

beforeAll(async () => {
  served = await serve(undefined, { data, durability: 'memory', cache: { bytesMax: 2 ** 30, keepSeconds: 1 } });
});
afterAll(() => served.server.close());

/** The link buffers without limit, and freezes when it has carried `leftBytes`. */
async function slowLink() {
  const clock = new ManualClock();
  const link = { leftBytes: Number.POSITIVE_INFINITY, connectionsCount: 0, thawsAtConnection: 0 };
  const forward = (from: Socket, to: Socket) => {
    let queue = Promise.resolve();
    from.on('error', () => {}).on('close', () => to.destroy());
    from.on('data', (bytes: Buffer) => {
      queue = queue.then(async () => {
        for (let start = 0; start < bytes.length && link.leftBytes > 0; start += bytesPerSecond) {
          const piece = bytes.subarray(start, start + bytesPerSecond);
          link.leftBytes -= piece.length;
          clock.advance((1000 * piece.length) / bytesPerSecond);
          to.write(piece);
          await settle();
        }
      });
    });
  };
  const proxy = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: Number(new URL(served.url).port), host: '127.0.0.1', noDelay: true });
    if (++link.connectionsCount === link.thawsAtConnection) link.leftBytes = Number.POSITIVE_INFINITY;
    forward(near, far);
    forward(far, near);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const client = new CairnClient(openNodeTransport(url, {}, clock), clock);
  const ticking = setInterval(() => link.leftBytes <= 0 && clock.advance(1000), 1);
  onTestFinished(() => {
    clearInterval(ticking);
    client.close();
    proxy.close();
  });
  return { link, client, url };
}

it('cuts neither a call nor its connection while a slow link makes progress', async () => {
  const { client, link } = await slowLink();
  const [source, cwd] = [await jobWith({ 'deps/x': random.bytes(4_000_000) }), await jobWith()];
  await client.saveCache('ci/slow', ['deps'], { cwd: source });
  await client.restoreCache('ci/slow', ['deps'], { cwd });
  expect([listing(cwd), link.connectionsCount]).toEqual([listing(source), 1]);
});

it.for(
  (['saveCache', 'restoreCache'] as const).flatMap((call) => [
    { call, leftBytes: 0, total: undefined },
    { call, leftBytes: 100_000, total: undefined },
    { call, leftBytes: Number.POSITIVE_INFINITY, total: 3000 },
  ]),
)('$call gives up after $leftBytes bytes or $total ms, and changes nothing', async ({ call, leftBytes, total }) => {
  const { client, link } = await slowLink();
  await saveDeps(client, 'ci/frozen', random.bytes(300_000));
  const cwd = await jobWith({ 'deps/file': random.bytes(300_000) });
  const before = listing(cwd, { withTimes: false });
  link.leftBytes = leftBytes;
  expect(await client[call]('ci/frozen', ['deps'], { cwd, totalTimeoutMilliseconds: total }).catch(errorCode)).toBe(
    'timeout',
  );
  expect(listing(cwd, { withTimes: false })).toEqual(before);
});

it('waits beyond its retries with a longer idle timeout', async () => {
  const { client, link } = await slowLink();
  await saveDeps(client, 'ci/paused');
  const cwd = await jobWith();
  Object.assign(link, { leftBytes: 0, thawsAtConnection: 10 });
  const restored = await client.restoreCache('ci/paused', ['deps'], { cwd, idleTimeoutMilliseconds: 36_000_000 });
  expect(restored).toMatchObject({ isExact: true });
});

it.each([0, Number.NaN, '5m' as never])('refuses the timeout %s', async (totalTimeoutMilliseconds) => {
  const { client } = await slowLink();
  expect(await client.restoreCache('ci/a', ['deps'], { totalTimeoutMilliseconds }).catch(errorCode)).toBe(
    'invalid_argument',
  );
});

it.each([
  ['save', '--timeout'],
  ['restore', '--timeout'],
  ['restore', '--idle-timeout'],
])('cache %s obeys %s', async (command, flag) => {
  const [{ link, url }, cwd] = [await slowLink(), await jobWith({ deps: '' })];
  link.leftBytes = 0;
  const result = await runCairn(['cache', command, 'ci/a', 'deps', flag, '1s'], { server: url, cwd });
  expect(result).toMatchObject({ code: 4, stderr: expect.stringContaining(' 1 s') });
});
