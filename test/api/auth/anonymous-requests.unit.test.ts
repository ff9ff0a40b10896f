import { describe, expect, it } from 'vitest';
import { AnonymousRequests } from '../../../src/api/auth/anonymous-requests.js';

function withLimits(countMax: number, byAddressCountMax: number) {
  const requests = new AnonymousRequests(countMax, byAddressCountMax);
  const evicted: string[] = [];
  return { evicted, enter: (name: string, address: string) => requests.enter(address, () => evicted.push(name)) };
}

describe('AnonymousRequests', () => {
  it("evicts an address's oldest request at the per-address limit", () => {
    const { enter, evicted } = withLimits(10, 2);
    enter('other', '192.0.2.2');
    for (const name of ['a', 'b', 'c', 'd']) enter(name, '192.0.2.1');
    expect(evicted).toEqual(['a', 'b']);
  });

  it('counts an IPv6 network as one address', () => {
    const { enter, evicted } = withLimits(10, 1);
    enter('a', '2001:db8::1');
    enter('elsewhere', '2001:db8:0:1::1');
    enter('b', '2001:db8::2');
    expect(evicted).toEqual(['a']);
  });

  it('evicts from the busiest address at the total limit', () => {
    const { enter, evicted } = withLimits(3, 3);
    enter('oldest', '192.0.2.1');
    enter('a', '192.0.2.2');
    enter('b', '192.0.2.2');
    enter('new', '192.0.2.3');
    expect(evicted).toEqual(['a']);
  });

  it("frees a request's slot exactly once", () => {
    const { enter, evicted } = withLimits(2, 2);
    const leave = enter('a', '192.0.2.1');
    enter('b', '192.0.2.1');
    leave();
    leave();
    enter('c', '192.0.2.2');
    expect(evicted).toEqual([]);
    enter('d', '192.0.2.3');
    expect(evicted).toEqual(['b']);
  });
});
