// What SIGHUP does to a server. It reloads files, and ends a server that has none unless the operator has asked otherwise.

import { fstatSync, readSync, statSync } from 'node:fs';
import { basename } from 'node:path';

/**
 * Handles SIGHUP from now on, and returns a function that sets its action. A signal that arrives before that is delivered then.
 * Without `mustSurvive` or `nohup`, the signal keeps its default meaning, on which scripts that stop a server rely.
 */
export function hangUpSignal(mustSurvive: boolean): (action: () => void) => void {
  let isPending = false;
  let handle = () => {
    isPending = true;
  };
  if (mustSurvive || isUnderNohup()) process.on('SIGHUP', () => handle());
  return (action) => {
    handle = action;
    if (isPending) action();
  };
}

/**
 * Node resets the ignored signal that `nohup` passes on, so only its other traces remain. Bash and zsh name the program that they
 * start in `_`. GNU's `nohup` replaces a terminal on standard input by a null device that cannot be read, which also outlasts npm.
 */
function isUnderNohup(): boolean {
  if (basename(process.env._ ?? '') === 'nohup') return true;
  try {
    const input = fstatSync(0);
    if (input.isCharacterDevice() && input.rdev === statSync('/dev/null').rdev) readSync(0, Buffer.alloc(1));
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EBADF';
  }
}
