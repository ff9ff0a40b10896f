import { describe, expect, it } from 'vitest';
import { envelopeReader } from '../../../../src/api/rpc/call/envelope-reader.js';
import { messageLimitsOf } from '../../../../src/api/rpc/call/method-rules.js';
import { protocolLimits } from '../../../../src/base/limits/protocol.js';
import { envelopeOf } from '../../../../src/base/network/envelope.js';
import type { EnvelopeReader } from '../../../../src/base/node/envelope-reader.js';
import { itRandom } from '../../../support/simulation/it-random.js';
import { randomSplit } from '../../../support/simulation/random.js';

/** All complete messages, with their runs joined. */
function readAll(reader: EnvelopeReader, messages: { flags: number; runs: Uint8Array[] }[]): void {
  for (;;) {
    if (reader.remaining > 0) {
      const run = reader.takeRun(reader.remaining);
      if (run === undefined) return;
      messages.at(-1)!.runs.push(run);
    } else {
      if (!reader.readHead()) return;
      messages.push({ flags: reader.flags, runs: [] });
    }
  }
}

describe('EnvelopeReader', () => {
  itRandom('reads the same messages however their bytes are split', 300, (random) => {
    const want = Array.from({ length: random.below(6) }, () => ({
      flags: random.below(256),
      message: random.bytes(random.pick([0, 1, 4, 5, 6, 300])),
    }));
    const bytes = Buffer.concat(want.map(({ flags, message }) => envelopeOf(message, flags)));
    const reader = envelopeReader(messageLimitsOf('zako.v1.transport.Transport/Upload'));
    const got: { flags: number; runs: Uint8Array[] }[] = [];
    for (const piece of randomSplit(random, bytes, random.pick([1, 3, 7, 100, 2000]))) {
      reader.push(piece);
      readAll(reader, got);
    }
    expect(got.map(({ flags, runs }) => ({ flags, message: new Uint8Array(Buffer.concat(runs)) }))).toEqual(want);
    expect(reader.isInside).toBe(false);
    expect(reader.heldBytes).toBe(0);
  });

  it('returns views of the received bytes, not copies', () => {
    const piece = envelopeOf(new Uint8Array(100));
    const reader = envelopeReader(messageLimitsOf('zako.v1.transport.Transport/Upload'));
    reader.push(piece);
    expect(reader.readHead()).toBe(true);
    expect(reader.takeRun(60)?.buffer).toBe(piece.buffer);
    expect(reader.takeRun(60)).toHaveLength(40);
  });

  it.each([1, 4, 5, 9])('detects that %i bytes of ten end inside an envelope', (count) => {
    const reader = envelopeReader(messageLimitsOf('zako.v1.transport.Transport/Upload'));
    reader.push(envelopeOf(new Uint8Array(5)).subarray(0, count));
    const got: { flags: number; runs: Uint8Array[] }[] = [];
    readAll(reader, got);
    expect(reader.isInside).toBe(true);
  });

  it('refuses an oversized message from its head', () => {
    const reader = envelopeReader(messageLimitsOf('zako.v1.transport.Transport/Upload'));
    const head = Buffer.alloc(5);
    head.writeUInt32BE(protocolLimits.requestMessageBytesMax + 1, 1);
    reader.push(head);
    expect(() => reader.readHead()).toThrow('must not exceed');
  });
});
