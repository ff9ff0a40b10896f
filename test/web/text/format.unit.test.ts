import { describe, expect, it } from 'vitest';
import { formatBytes, formatDay } from '../../../src/web/text/format.js';

describe('formatBytes', () => {
  it.each([
    [0, '0 B'],
    [999, '999 B'],
    [1000, '1 KiB'],
    [1536, '1.5 KiB'],
    [150 * 1024, '150 KiB'],
    [1000 * 1024 ** 2, '1 GiB'],
    [3.25 * 1024 ** 4, '3.3 TiB'],
  ])('formats %d as %s', (bytes, text) => {
    expect(formatBytes(bytes, 'en')).toBe(text);
  });
});

describe('formatDay', () => {
  const at = (text: string) => new Date(text).getTime();
  const now = at('2026-03-30T00:30:00');

  it.each([
    ['2026-03-30T00:01:00', 'today', '今天'],
    ['2026-03-29T23:59:00', 'yesterday', '昨天'],
    ['2026-03-29T00:00:00', 'yesterday', '昨天'],
    ['2026-03-28T23:59:00', 'Sat, Mar 28', '3月28日周六'],
    ['2025-12-31T12:00:00', 'Dec 31, 2025', '2025年12月31日'],
  ])('formats %s as %s, and in Chinese as %s', (time, english, chinese) => {
    expect([formatDay(at(time), 'en', now), formatDay(at(time), 'zh-CN', now)]).toEqual([english, chinese]);
  });
});
