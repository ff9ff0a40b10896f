// The options of commands that let old versions go by rule.

import type { Command } from 'commander';
import { checkKeepRule, type KeepRule } from '../../base/keep-rule.js';
import { parseCount } from '../terminal/format.js';

export interface KeepFlags {
  readonly keepLast?: string;
  readonly keepDaily?: string;
  readonly keepWeekly?: string;
  readonly keepMonthly?: string;
  readonly dryRun?: boolean;
}

export function addKeepOptions(command: Command): Command {
  return addKeepRule(command, 'version').option('--dry-run', 'only say what would go');
}

/** The options that say what is kept. `what` is what there are several of. */
export function addKeepRule(command: Command, what: string): Command {
  return command
    .option('--keep-last <number>', `keep so many of the newest ${what}s`)
    .option('--keep-daily <number>', `keep the newest ${what} of each of the last so many days that have one, in UTC`)
    .option('--keep-weekly <number>', 'the same for weeks, which begin on Monday')
    .option('--keep-monthly <number>', 'the same for months');
}

/** Throws `invalid_argument` for what is no number, and if no option keeps anything. */
export function keepRuleOf({ keepLast, keepDaily, keepWeekly, keepMonthly }: KeepFlags): KeepRule {
  const count = (text: string | undefined, what: string) => (text === undefined ? undefined : parseCount(text, what));
  const rule = {
    last: count(keepLast, '--keep-last'),
    daily: count(keepDaily, '--keep-daily'),
    weekly: count(keepWeekly, '--keep-weekly'),
    monthly: count(keepMonthly, '--keep-monthly'),
  };
  checkKeepRule(rule);
  return rule;
}
