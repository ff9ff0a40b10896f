// Formats a JSON log line for a terminal: time, level, message, then the other fields.

import { stripVTControlCharacters } from 'node:util';
import { levels } from 'pino';
import { dateAt } from '../../base/clock.js';

/** Strips control characters, so that text from clients cannot control the terminal. */
function plain(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern removes them
  return stripVTControlCharacters(text).replace(/[\u0000-\u0009\u000b-\u001f\u007f-\u009f]/g, '\u{fffd}');
}

export function logText(line: string): string {
  const { level, time, msg, err, ...fields } = JSON.parse(line);
  const clock = dateAt(time).toTimeString().slice(0, 8);
  const pairs = Object.entries(fields).map(([name, value]) => ` ${name}=${JSON.stringify(value)}`);
  const error = err === undefined ? '' : `\n${err.stack ?? err.message}`.replaceAll('\n', '\n  ');
  return `${plain(`${clock} ${levels.labels[level]}: ${msg}${pairs.join('')}${error}`)}\n`;
}
