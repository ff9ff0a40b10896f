// Deduplicates per-entry messages across the runs of a watch. A message is repeated only after a run without it.

import { CairnError } from '../../base/errors.js';
import type { CommandContext } from '../command/command-context.js';
import { warnChanged } from '../files/changed-file.js';

export class SyncReports {
  #before: ReadonlySet<string> = new Set();
  #now = new Set<string>();

  constructor(private readonly context: Pick<CommandContext, 'fail' | 'log' | 'endWith'>) {}

  beginRun(): void {
    this.#before = this.#now;
    this.#now = new Set();
  }

  readonly onProblem = (path: string, error: CairnError): void =>
    this.#once(`${path}: ${error.message}`, () => this.context.fail(asEntryFailure(error), { name: path }));

  readonly onChanged = (path: string): void => this.#once(path, () => warnChanged(this.context, path));

  readonly onWarning = (path: string, message: string): void =>
    this.#once(`${path}: ${message}`, () => this.context.log(`warning: ${message}`, { name: path }));

  #once(key: string, report: () => void): void {
    this.#now.add(key);
    if (!this.#before.has(key)) report();
  }
}

/** An entry that a tree cannot contain is not a usage error, and must not get that exit code. */
function asEntryFailure(cause: CairnError): CairnError {
  return cause.code === 'invalid_argument' ? new CairnError('failed_precondition', cause.message, { cause }) : cause;
}
