import { Code } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { BatchBuffers } from '../../../../src/api/flow/batch-buffers.js';
import { abortWhenSuspended, drainedUploadPauseMilliseconds } from '../../../../src/api/rpc/fast-path/upload.js';
import { ByteBudget } from '../../../../src/base/async/byte-budget.js';
import { gatewayLimits } from '../../../../src/base/limits/gateway.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

it("ends another node's upload only if the replica drains, and waits for the sender", () => {
  const memory = { clock: new ManualClock(), budget: new ByteBudget(0) };
  const size = gatewayLimits.resumableBlobBytesMin;
  const batches = new BatchBuffers(size, memory);
  const reasons: unknown[] = [];
  let isDraining = false;
  abortWhenSuspended({ memory, abort: (reason) => reasons.push(reason) }, size, batches, () => isDraining);
  const pause = () => memory.clock.advance(drainedUploadPauseMilliseconds);
  pause();
  isDraining = true;
  batches.add(Uint8Array.of(1));
  pause();
  pause();
  expect(reasons).toEqual([]);
  batches.take();
  pause();
  expect(reasons).toMatchObject([{ code: Code.Unavailable }]);
  batches.close();
});
