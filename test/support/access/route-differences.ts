// The outcomes that docs/reference/differences.md promises. The access matrix takes its expectations from that page.

import { readProjectFile } from '../runner/source-tree.js';

const rows = readProjectFile('docs/reference/differences.md')
  .split('\n')
  .filter((line) => line.startsWith('| ') && !line.startsWith('| Situation'))
  .map((line) => line.slice(2, -2).split(' | '));

/** By situation. */
const rules = new Map(
  rows.filter(({ length }) => length === 3).map(([situation, , outcome]) => [situation!, outcome!]),
);

/** One for each route, or kind of name, that a row of the second table lists. */
export const differences = rows
  .filter(({ length }) => length === 4)
  .flatMap(([situations, routes, outcome]) =>
    situations!
      .split(', ')
      .flatMap((situation) =>
        routes!.split(', ').map((route) => ({ situation, route: route.replaceAll('`', ''), outcome: outcome! })),
      ),
  );

export const isSituation = (text: string) => rules.has(text);

/** What the page calls a route or RPC. */
export function labelOf(rule: string): string {
  return rule.includes(' ') ? rule : rule.split('/').at(-1)!;
}

/** The difference of the first label that has one, or else the rule. */
export function promisedOutcome(situation: string, ...labels: readonly string[]): string {
  const own = labels.flatMap((label) =>
    differences.filter((each) => each.situation === situation && each.route === label),
  );
  const outcome = own[0]?.outcome ?? rules.get(situation);
  if (outcome === undefined) throw new Error(`docs/reference/differences.md has no situation "${situation}"`);
  return outcome;
}
