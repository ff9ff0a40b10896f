import { fromBinary } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { emptyDigest } from '../../../src/base/digest.js';
import { heldReadBytesMin, readHoldRenewalMilliseconds } from '../../../src/base/held-content.js';
import { envelopeHeadBytes } from '../../../src/base/network/envelope.js';
import { ReadHold } from '../../../src/client/blobs/read-hold.js';
import { PendingCalls } from '../../../src/client/pending-calls.js';
import { HoldContentRequestSchema } from '../../../src/gen/cairn/v1/retention_service_pb.js';
import { ManualClock } from '../../support/time/manual-clock.js';

function start() {
  const [clock, pending] = [new ManualClock(), new PendingCalls()];
  const sent: string[] = [];
  const call = async (_: string, envelope: Uint8Array) => {
    sent.push(fromBinary(HoldContentRequestSchema, envelope.subarray(envelopeHeadBytes)).content.case ?? 'end');
    return new Uint8Array();
  };
  const hold = new ReadHold({ call, pending }, { kind: 'blob', hash: emptyDigest.hash }, clock);
  return { hold, sent, pending, wait: () => clock.advance(readHoldRenewalMilliseconds) };
}

it('renews until it ends', async () => {
  const { hold, sent, wait } = start();
  await hold.begin();
  wait();
  await hold.end();
  wait();
  expect(sent).toEqual(['blob', 'blob', 'end']);
});

it('does not reconnect a closed client', async () => {
  const { hold, sent, pending, wait } = start();
  await hold.begin();
  pending.close();
  wait();
  await hold.end();
  expect(sent).toEqual(['blob']);
});

it.each([
  { bytes: heldReadBytesMin - 1, want: [] },
  { bytes: heldReadBytesMin, want: ['blob', 'blob', 'end'] },
])('follows the progress of a read of $bytes bytes', async ({ bytes, want }) => {
  const { hold, sent, wait } = start();
  async function* pieces() {
    yield* [1, 2, 3];
  }
  for await (const piece of hold.during(pieces(), bytes)) if (piece === 2) wait();
  expect(sent).toEqual(want);
});
