// The server's log: one JSON object a line on standard error, since standard output is the command's answer; text on a terminal.
// When the log cannot be written, as on a full disk, the server goes on: some lines are held and tried again, the rest are
// counted, and the count is logged.

import { isatty } from 'node:tty';
import { destination, type Logger, pino } from 'pino';
import { type Clock, systemClock } from '../../base/clock.js';
import { limits } from '../../base/limits.js';
import type { LogLevel } from './config.js';
import { logText } from './log-text.js';

export function createLogger(level: LogLevel, fd = 2, clock: Pick<Clock, 'after'> = systemClock): Logger {
  // A reader that has stopped reading must not stop the server either.
  const stream = destination({ fd, sync: true, maxLength: limits.logHeldBytesMax, retryEAGAIN: () => false });
  const lines = isatty(fd) ? { write: (line: string) => stream.write(logText(line)) } : stream;
  const logger = pino({ level, base: null }, lines);
  let lostLines = 0;
  let isWaiting = false;
  // pino's own listener ends the log for good when its reader goes away, but another reader may come.
  stream.removeAllListeners('error');
  stream.on('error', () => {
    if (isWaiting) return;
    isWaiting = true;
    clock.after(limits.logRetryMilliseconds, () => {
      isWaiting = false;
      stream.write('');
    });
  });
  stream.on('drop', () => {
    lostLines++;
  });
  stream.on('drain', () => {
    if (lostLines === 0) return;
    const count = lostLines;
    lostLines = 0;
    logger.error({ lines: count }, 'lines of this log are lost: it could not be written');
    // This line may be lost itself, when the disk has become full again.
    if (lostLines > 0) lostLines = count;
  });
  return logger;
}
