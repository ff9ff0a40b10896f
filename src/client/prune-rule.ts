// The check that precedes every prune, so that it never removes more than its rule says.

import type { KeepRule } from '../base/names/keep-rule.js';
import { checkOptionNames } from './arguments.js';

/** A misspelled clause is refused, since the rule would keep less than its caller means. */
export function checkClauseNames(rule: KeepRule): void {
  checkOptionNames(rule, { last: true, daily: true, weekly: true, monthly: true, withinSeconds: true });
}
