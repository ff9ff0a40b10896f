import { describe, expect, it } from 'vitest';
import { MessageMemory } from '../../../../src/api/rpc/fast-path/message-memory.js';
import { limits } from '../../../../src/base/limits.js';

const { fastPathPooledBufferBytesMin, fastPathPooledBufferBytesMax, fastPathPoolBytesMax } = limits;
const runOf = (length: number, byte: number) => new Uint8Array(length).fill(byte);

describe('MessageMemory', () => {
  it.each([
    0,
    2,
    fastPathPooledBufferBytesMin - 1,
    fastPathPooledBufferBytesMin,
    fastPathPooledBufferBytesMax,
    fastPathPooledBufferBytesMax + 1,
  ])('joins %i bytes', (length) => {
    const half = Math.floor(length / 2);
    const message = new MessageMemory().join([runOf(half, 1), runOf(length - half, 2)]);
    expect(message.length).toBe(length);
    expect(message.every((byte, at) => byte === (at < half ? 1 : 2))).toBe(true);
  });

  it('reuses only released memory', () => {
    const memory = new MessageMemory();
    const large = () => memory.join([runOf(fastPathPooledBufferBytesMin, 1)]);
    const [first, second] = [large(), large()];
    expect(second.buffer).not.toBe(first.buffer);
    memory.release(first);
    expect(large().buffer).toBe(first.buffer);
    expect(large().buffer).not.toBe(first.buffer);
    const small = memory.join([runOf(10, 1)]);
    memory.release(small);
    expect(large().buffer).not.toBe(small.buffer);
  });

  it("allocates less than twice a message's size, and reuses it for similar sizes", () => {
    const memory = new MessageMemory();
    const first = memory.join([runOf(300_000, 1)]);
    expect(first.buffer.byteLength).toBeLessThan(600_000);
    memory.release(first);
    expect(memory.join([runOf(2_000_000, 1)]).buffer).not.toBe(first.buffer);
    expect(memory.join([runOf(310_000, 1)]).buffer).toBe(first.buffer);
  });

  it('keeps a bounded amount of the most recently released memory', () => {
    const memory = new MessageMemory();
    const kept = fastPathPoolBytesMax / fastPathPooledBufferBytesMax;
    const messages = Array.from({ length: kept + 2 }, () => memory.join([runOf(fastPathPooledBufferBytesMax, 1)]));
    for (const message of messages) memory.release(message);
    const again = new Set(messages.map(() => memory.join([runOf(fastPathPooledBufferBytesMax, 1)]).buffer));
    expect(messages.map(({ buffer }) => again.has(buffer))).toEqual(messages.map((_, index) => index >= 2));
  });
});
