// The checks that precede every prune, so that it never removes more than its rule says.

import { CairnError, errorCode } from '../base/errors.js';
import type { KeepRule } from '../base/names/keep-rule.js';
import { checkOptionNames } from './arguments.js';

/** A misspelled clause is refused, since the rule would keep less than its caller means. */
export function checkClauseNames(rule: KeepRule): void {
  checkOptionNames(rule, { last: true, daily: true, weekly: true, monthly: true, withinSeconds: true });
}

/** A server before 0.8.0 would ignore `withinSeconds`. It refuses a dry run with that clause alone, as an empty rule. */
export async function requireClauses(
  { withinSeconds }: KeepRule,
  dryRun: (rule: KeepRule) => Promise<unknown>,
): Promise<void> {
  if (!withinSeconds) return;
  await dryRun({ withinSeconds }).catch((cause: Error) => {
    const isEmpty = errorCode(cause) === 'invalid_argument' && cause.message.includes('nothing was removed');
    throw isEmpty ? cannotKeepWithin() : cause;
  });
}

export function cannotKeepWithin(): CairnError {
  return new CairnError('unimplemented', 'this server is too old to keep versions for a time', {
    reason: 'old_server',
  });
}
