// Reports the items that a restore or a move could not transfer to a running server.

import { CairnError } from '../base/errors.js';
import type { DataKinds, StoreView } from '../store/gc/data-kind.js';

/** Names listed in one message about damaged or skipped items. */
const backupNamedCountMax = 10;

/** Returns one error for each `staysWithServer` kind of which `from` has items that `to` lacks. */
export async function findLeftOut(
  kinds: DataKinds,
  from: StoreView,
  to: StoreView,
  firstRemedy = '',
): Promise<CairnError[]> {
  const errors: CairnError[] = [];
  for (const kind of kinds.all.filter(({ staysWithServer }) => staysWithServer)) {
    const missing = new Set<string>();
    for await (const name of kind.list(from)) missing.add(name);
    if (missing.size > 0) for await (const name of kind.list(to)) missing.delete(name);
    if (missing.size === 0) continue;
    const advice = `${firstRemedy}add them on that server, or skip them with --without-${kind.name}s`;
    const message = `a running server keeps its own ${kind.name}s, so these were left out: ${summarizeNames([...missing])}; ${advice}`;
    errors.push(new CairnError('failed_precondition', message));
  }
  return errors;
}

/** Joins the first `backupNamedCountMax` names, and counts the rest. */
export function summarizeNames(names: readonly string[]): string {
  const more = names.length - backupNamedCountMax;
  return names.slice(0, backupNamedCountMax).join(', ') + (more > 0 ? ` and ${more} more` : '');
}
