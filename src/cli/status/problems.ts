// What `cairn status` reports: the server's health conditions, and the requests for which the server gave no result.

import { CairnError } from '../../base/errors.js';
import type { Condition } from '../../base/health.js';
import { escapeControls } from '../terminal/escape-controls.js';
import type { Readiness, ServerState } from './server-state.js';

/** Empty if all is well. The worst problem comes first. */
export function problemsOf(state: ServerState, credentialsAdvice: string | undefined): Condition[] {
  const { readiness, health, caller, stored, leader, totals } = state;
  // Without a report, as for a caller without an account, /healthz still tells the worst.
  const found = health instanceof CairnError ? ofReadiness(readiness) : [...health.conditions];
  const isExplained = found.some(({ state }) => state === 'failing');
  for (const result of [health, caller, leader, stored, totals]) {
    // A port for HTTP alone has no accounts to ask for.
    if (!(result instanceof CairnError) || result.code === 'unimplemented') continue;
    if (isExplained && silent.has(result.code)) continue;
    const problem = ofError(result, credentialsAdvice);
    if (!found.some(({ code }) => code === problem.code)) found.push(problem);
  }
  return found;
}

/** Two lines for each condition: its cause, and what helps. */
export function conditionLines(conditions: readonly Condition[], showsNodes: boolean): string[] {
  return conditions.flatMap(({ state, part, node, message, advice }) => [
    escapeControls(`${state.padEnd(8)} ${part}${showsNodes && node !== undefined ? `, ${node}` : ''}: ${message}`),
    escapeControls(`     try ${advice}`),
  ]);
}

function ofReadiness({ status, reason = status, waiting_for: peers = [] }: Readiness): Condition[] {
  const failing = { part: 'server', code: reason, state: 'failing' } as const;
  if (status === 'serving') return [];
  if (status === 'draining') return [{ ...failing, message: 'the server is stopping', advice: 'start it again' }];
  const what = status === 'starting' ? 'the server is starting' : `the server is not ready (${reason})`;
  if (peers.length === 0) {
    const advice =
      status === 'starting' ? 'wait, or read its log' : `read its log, and see ${reason} in docs/HEALTH.md`;
    return [{ ...failing, message: what, advice }];
  }
  const advice = 'start them; if a majority is lost for good, see docs/FAILURES.md';
  return [{ ...failing, message: `${what}, and waits for ${peers.join(', ')}`, advice }];
}

/** The errors that a caller sees if the server is there, but waits for something itself. */
const silent = new Set<CairnError['code']>(['unavailable', 'timeout', 'canceled']);

function ofError({ code, message }: CairnError, credentialsAdvice: string | undefined): Condition {
  const unknown = { part: 'server', state: 'unknown', code, message } as const;
  if (silent.has(code)) {
    return {
      ...{ ...unknown, part: 'metadata', code: 'no_metadata' },
      message: 'the server waits for its metadata, and admits no caller without it',
      advice: 'start or reconnect the members of the Raft group or of etcd until a majority runs',
    };
  }
  if (code === 'not_found') {
    const advice = 'upgrade it; until then, `cairn cluster status` shows its nodes';
    return { ...unknown, code: 'old_server', message: 'the server runs a release without health reports', advice };
  }
  if (code === 'unauthenticated' && credentialsAdvice !== undefined) return { ...unknown, advice: credentialsAdvice };
  const advice = code === 'permission_denied' ? 'ask an admin for the role "reader" or more' : "read the server's log";
  return { ...unknown, advice };
}
