// A line of the log as a person reads it on a terminal: time, what happened, then what belongs to it.

import { stripVTControlCharacters } from 'node:util';
import { levels } from 'pino';
import { dateAt } from '../../base/clock.js';

/** Users' text must not move the cursor. */
function plain(text: string): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what must go
  return stripVTControlCharacters(text).replace(/[\u0000-\u0009\u000b-\u001f\u007f-\u009f]/g, '\u{fffd}');
}

export function logText(line: string): string {
  const { level, time, msg, err, ...fields } = JSON.parse(line);
  const clock = dateAt(time).toTimeString().slice(0, 8);
  const belongs = Object.entries(fields).map(([name, value]) => ` ${name}=${JSON.stringify(value)}`);
  const error = err === undefined ? '' : `\n${err.stack ?? err.message}`.replaceAll('\n', '\n  ');
  return `${plain(`${clock} ${levels.labels[level]}: ${msg}${belongs.join('')}${error}`)}\n`;
}
