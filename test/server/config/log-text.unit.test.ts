import { pino } from 'pino';
import { expect, it } from 'vitest';
import { logText } from '../../../src/server/config/log-text.js';

it('formats the message, fields and error, without control characters', () => {
  let text = '';
  const logger = pino({ base: null }, { write: (line) => (text += logText(line)) });
  logger.warn({ peer: '\u001b[2Jme', err: new Error('no \u001b]0;title\u0007\rspace') }, 'a disk is full');
  logger.info('closed');
  const [first, error, ...rest] = text.split('\n');
  expect(first).toMatch(/^\d\d:\d\d:\d\d warn: a disk is full peer=".*me"$/);
  expect(error).toBe('  Error: no \u{fffd}space');
  expect(rest.at(-2)).toMatch(/ info: closed$/);
  // biome-ignore lint/suspicious/noControlCharactersInRegex: asserts their absence
  expect(text).not.toMatch(/[\u0000-\u0009\u000b-\u001f]/);
});
