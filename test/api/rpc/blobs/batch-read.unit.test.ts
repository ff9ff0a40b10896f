import { create } from '@bufbuild/protobuf';
import { Code } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { unrestrictedPrincipal } from '../../../../src/api/auth/principal.js';
import { batchRead } from '../../../../src/api/rpc/blobs/batch-read.js';
import { callLimits } from '../../../../src/base/limits/call.js';
import { protocolLimits } from '../../../../src/base/limits/protocol.js';
import { TurnBudget } from '../../../../src/base/node/turn-budget.js';
import { BatchReadRequestSchema } from '../../../../src/gen/cairn/v1/blob_service_pb.js';
import { freshBlob } from '../../../conformance/wire-blobs.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';

it('yields to other calls between the reads of a synchronous store', async () => {
  const store = new MemoryStore();
  const blob = freshBlob(10);
  await store.write(blob.bytes);
  const digests = Array.from({ length: protocolLimits.batchItemsCountMax }, () => blob.message);
  let turns = 0;
  let isDone = false;
  const count = () => {
    turns++;
    if (!isDone) setImmediate(count);
  };
  setImmediate(count);
  const { items } = await batchRead(
    { store, lookups: new TurnBudget(callLimits.lookupSliceCountMax) },
    create(BatchReadRequestSchema, { digests }),
    {
      signal: new AbortController().signal,
      errors: { logger: { error: () => {}, warn: () => {} }, method: '', callId: '', outOfRange: Code.OutOfRange },
      principal: unrestrictedPrincipal,
      json: false,
      held: undefined,
    },
  );
  isDone = true;
  expect(items.every(({ data }) => Buffer.from(blob.bytes).equals(data))).toBe(true);
  // A hundred small blobs per iteration take a millisecond or two.
  expect(turns).toBeGreaterThan(protocolLimits.batchItemsCountMax / 100);
});
