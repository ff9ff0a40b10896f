import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { watchKeys, watchProgressMilliseconds } from '../../../../src/api/rpc/services/watch-keys.js';
import { errorCode } from '../../../../src/base/errors.js';
import { WatchKeysRequestSchema } from '../../../../src/gen/cairn/v1/meta_service_pb.js';
import { prefixRange, textKey } from '../../../../src/meta/keys.js';
import { putOne } from '../../../conformance/kv-kit.js';
import { openMemoryKv } from '../../../support/servers/retained.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

it('reports the progress of a quiet watch, so that a client can resume', async () => {
  const [kv, clock] = [await openMemoryKv(), new ManualClock()];
  const watch = (from: bigint, withProgress: boolean) => {
    const request = create(WatchKeysRequestSchema, { range: prefixRange(textKey('quiet/')), from, withProgress });
    return watchKeys({ kv, clock }, request, false, new AbortController().signal);
  };
  const quiet = watch(0n, true);
  expect((await quiet.next()).value).toEqual({ revision: 1n });
  for (let i = 0; i < 3; i++) await putOne(kv, textKey('loud'));
  let reported: unknown;
  const next = quiet.next().then(({ value }) => {
    reported = value;
  });
  const minuteLater = () => {
    clock.advance(watchProgressMilliseconds);
    return reported;
  };
  await expect.poll(minuteLater).toEqual({ revision: 4n });
  await next;
  await quiet.return(undefined);
  await expect.poll(() => clock.waiting).toBe(0);

  await kv.compact(4);
  expect(await watch(2n, false).next().catch(errorCode)).toBe('out_of_range');
  const again = watch(5n, false);
  const change = again.next();
  await putOne(kv, textKey('quiet/a'), 'x');
  expect((await change).value).toMatchObject({ revision: 5n, events: [{ item: { revision: 5n } }], more: false });
  await again.return(undefined);
  await kv.close();
});
