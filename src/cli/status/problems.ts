// The problems that `cairn status` reports: the server's health conditions, plus requests that failed.

import { CairnError } from '../../base/errors.js';
import type { Condition } from '../../base/monitoring/health.js';
import { escapeControls } from '../../base/text/escape-controls.js';
import { adviceOnCredentials } from '../command/connection.js';
import { isScoped, type Readiness, type ServerState } from './server-state.js';

/** Ordered by severity, worst first. Empty if the server is healthy. */
export function problemsOf(state: ServerState, credentialsAdvice: string | undefined): Condition[] {
  const { readiness, health, caller, stored, leader, totals } = state;
  // If the health report is unavailable, as for an unauthenticated caller, /healthz still gives the worst condition.
  const found = health instanceof CairnError ? ofReadiness(readiness, health) : [...health.conditions];
  const isExplained = found.some(({ state }) => state === 'failing');
  for (const result of [health, caller, leader, stored, totals]) {
    // An HTTP-only port does not serve the account RPCs.
    if (!(result instanceof CairnError) || result.code === 'unimplemented') continue;
    if (result.code === 'permission_denied' && isScoped(state)) continue;
    if (isExplained && silent.has(result.code)) continue;
    const problem = ofError(result, credentialsAdvice);
    if (!found.some(({ code }) => code === problem.code)) found.push(problem);
  }
  return found;
}

/** Two lines per condition: the cause and the advice. */
export function conditionLines(conditions: readonly Condition[], showsNodes: boolean): string[] {
  return conditions.flatMap(({ state, part, node, message, advice }) => [
    escapeControls(`${state.padEnd(8)} ${part}${showsNodes && node !== undefined ? `, ${node}` : ''}: ${message}`),
    escapeControls(`     try: ${advice}`),
  ]);
}

function ofReadiness(
  { status, reason = status, waiting_for: peers = [], ...fault }: Readiness,
  refusal: CairnError,
): Condition[] {
  const failing = { part: 'server', code: reason, state: 'failing' } as const;
  if (status === 'serving') return [];
  if (status === 'draining') return [{ ...failing, message: 'the server is stopping', advice: 'start it again' }];
  if (status === 'unavailable' && reason !== 'disk_stalled') {
    const advice = "read this tier's log, and fix the cause; a new token in --upstream-token-file needs no restart";
    return [{ ...failing, part: 'upstream', message: refusal.message, advice }];
  }
  if (fault.message && fault.advice) return [{ ...failing, message: fault.message, advice: fault.advice }];
  const what = status === 'starting' ? 'the server is starting' : `the server is not ready (${reason})`;
  if (peers.length === 0) {
    const advice =
      status === 'starting'
        ? 'wait, or read its log'
        : `read its log, and see ${reason} in docs/reference/conditions.md`;
    return [{ ...failing, message: what, advice }];
  }
  const advice =
    'start them, and check that these are their peer addresses; if a majority is permanently lost, see docs/operating/troubleshooting.md';
  return [{ ...failing, message: `${what}: waiting for ${peers.join(', ')}`, advice }];
}

/** Errors that mean that the server is up but blocked on a dependency. */
const silent = new Set<CairnError['code']>(['unavailable', 'timeout', 'canceled']);

function ofError(error: CairnError, credentialsAdvice: string | undefined): Condition {
  const { code, reason, message } = error;
  const unknown = { part: 'server', state: 'unknown', code, message } as const;
  if (reason === 'upstream_away' || reason === 'upstream_failed') {
    return { ...unknown, part: 'upstream', advice: "check the upstream, and read this tier's log" };
  }
  if (silent.has(code)) {
    return {
      ...unknown,
      part: 'metadata',
      code: 'no_metadata',
      message: 'the metadata is unavailable, and the server cannot authenticate callers without it',
      advice: 'start or reconnect PostgreSQL, or the members of the Raft group or of etcd until a majority runs',
    };
  }
  if (code === 'unauthenticated' && credentialsAdvice !== undefined)
    return { ...unknown, advice: adviceOnCredentials(error, credentialsAdvice) };
  const advice = code === 'permission_denied' ? 'ask an admin for the role "reader" or more' : "read the server's log";
  return { ...unknown, advice };
}
