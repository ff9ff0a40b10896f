// The server's log: one JSON object per line, or text on a terminal. It goes to standard error, since standard output
// carries the command's result. If writing fails, as on a full disk, the server keeps running: the logger buffers some
// lines for a retry, drops the rest, and later logs how many it dropped.

import { isatty } from 'node:tty';
import { destination, type Logger, pino } from 'pino';
import { type Clock, systemClock } from '../../base/clock.js';
import { kib } from '../../base/units.js';
import type { LogLevel } from './config.js';
import { logText } from './log-text.js';

/** Bytes of log lines buffered while the server's log is not writable, and the retry interval. */
export const logHeldBytesMax = 64 * kib;
const logRetryMilliseconds = 1000;

export function createLogger(level: LogLevel, fd = 2, clock: Pick<Clock, 'after'> = systemClock): Logger {
  // A stalled reader must not block the server either.
  const stream = destination({ fd, sync: true, maxLength: logHeldBytesMax, retryEAGAIN: () => false });
  const lines = isatty(fd) ? { write: (line: string) => stream.write(logText(line)) } : stream;
  const logger = pino({ level, base: null }, lines);
  let lostLines = 0;
  let isWaiting = false;
  // pino's listener closes the log permanently when the reader disconnects, but another reader may attach.
  stream.removeAllListeners('error');
  stream.on('error', () => {
    if (isWaiting) return;
    isWaiting = true;
    clock.after(logRetryMilliseconds, () => {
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
    logger.error({ lines: count }, 'log lines were dropped because the log could not be written');
    // This line may itself be dropped, if the disk has filled up again.
    if (lostLines > 0) lostLines = count;
  });
  return logger;
}

/** A listener as the log describes it. The field `face` has its protocol. */
export function listenerLogFields(protocol: string, url: string) {
  return { face: protocol, url };
}
