import { expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { type Condition, healthReport } from '../../../src/base/monitoring/health.js';
import { conditionLines, problemsOf } from '../../../src/cli/status/problems.js';
import type { ServerState } from '../../../src/cli/status/server-state.js';

const well: ServerState = {
  readiness: { status: 'serving' },
  health: healthReport(['server'], []),
  version: '1.2.3',
  caller: { account: undefined, operations: ['read'] },
  stored: { blobs: 5, bytes: 9, stored_bytes: 9, damaged: 0, unreadable: 0 },
  leader: 'node-1',
  totals: { files: 1, freeBytes: 100, nodes: 1 },
};
const refused = new CairnError('unauthenticated', 'no');
const silent = new CairnError('canceled', 'canceled');
const all = (error: CairnError) => ({ health: error, caller: error, stored: error, leader: error, totals: undefined });
const offline: Condition = {
  part: 'nodes',
  code: 'node_offline',
  state: 'degraded',
  node: 'n2',
  message: 'm',
  advice: 'a',
};
const noLeader: Condition = { ...offline, part: 'metadata', code: 'no_leader', state: 'failing' };

it.each<{ name: string; state: Partial<ServerState>; want: string[] }>([
  { name: 'nothing', state: {}, want: [] },
  {
    name: 'conditions, the worst first',
    state: { health: healthReport([], [offline, noLeader]) },
    want: ['no_leader', 'node_offline'],
  },
  {
    name: 'a cause, not its effects',
    state: { health: healthReport([], [noLeader]), totals: silent },
    want: ['no_leader'],
  },
  { name: 'a request without a response', state: { totals: silent }, want: ['no_metadata'] },
  { name: 'unavailable metadata', state: all(silent), want: ['no_metadata'] },
  { name: 'nothing on an HTTP-only port', state: { caller: new CairnError('unimplemented', 'no') }, want: [] },
  { name: 'no account', state: all(refused), want: ['unauthenticated'] },
  {
    name: 'a full disk, also without an account',
    state: { ...all(refused), readiness: { status: 'read_only', reason: 'no_space' } },
    want: ['no_space', 'unauthenticated'],
  },
  { name: 'a server that stops', state: { ...all(silent), readiness: { status: 'draining' } }, want: ['draining'] },
  { name: 'a server that starts', state: { ...all(silent), readiness: { status: 'starting' } }, want: ['starting'] },
])('reports $name', ({ state, want }) => {
  expect(problemsOf({ ...well, ...state }, 'log in').map(({ code }) => code)).toEqual(want);
});

it('prints no control characters that a server sends', () => {
  const [line] = conditionLines([{ ...offline, node: '\u001b[2J' }], true);
  expect(line).toMatch(/^degraded nodes, .*: m$/);
  expect(line).not.toContain('\u001b');
});
