import { describe, expect, it } from 'vitest';
import { ReceiveWindow } from '../../../src/lib/http2/receive-window.js';

describe('ReceiveWindow', () => {
  it('rejects bytes beyond the window', () => {
    const window = new ReceiveWindow(100);
    expect(window.receive(100)).toBe(true);
    expect(window.take(49)).toBe(0);
    expect(window.take(11)).toBe(60);
    expect([window.receive(60), window.receive(1)]).toEqual([true, false]);
  });

  it('grants more immediately when it is widened', () => {
    const window = new ReceiveWindow(100);
    window.receive(100);
    expect([window.take(40), window.widen(900)]).toEqual([0, 940]);
    expect([window.receive(940), window.receive(1)]).toEqual([true, false]);
  });
});
