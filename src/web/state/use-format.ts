// Formatters for the selected language.

import * as format from '../text/format.js';
import { useCell } from './cell.js';
import { language } from './preferences.js';

export interface Format {
  bytes(bytes: number): string;
  number(value: number, digits?: number): string;
  percent(fraction: number): string;
  duration(seconds: number): string;
  second(time: number): string;
  clock(time: number): string;
  day(time: number): string;
  time(time: number): string;
  exactly(time: number): string;
}

const formats = new Map<string, Format>();

export function useFormat(): Format {
  const tag = useCell(language) === 'zh' ? 'zh-CN' : navigator.language.startsWith('en') ? navigator.language : 'en';
  const known = formats.get(tag);
  if (known !== undefined) return known;
  const made: Format = {
    bytes: (bytes) => format.formatBytes(bytes, tag),
    number: (value, digits) => format.formatNumber(value, tag, digits),
    percent: (fraction) => format.formatPercent(fraction, tag),
    duration: (seconds) => format.formatDuration(seconds, tag),
    second: (time) => format.formatSecond(time, tag),
    clock: (time) => format.formatClock(time, tag),
    day: (time) => format.formatDay(time, tag),
    time: (time) => format.formatTime(time, tag),
    exactly: (time) => format.formatExactly(time, tag),
  };
  formats.set(tag, made);
  return made;
}
