import { expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { problemsOf } from '../../../src/cli/status/problems.js';
import type { ServerState } from '../../../src/cli/status/server-state.js';

const gib = 2 ** 30;
const disk = { files: 1, freeBytes: 100 * gib, inMaintenance: [] };
const stored = { blobs: 5, bytes: gib, damaged: 0, unreadable: 0 };
const well: ServerState = {
  health: { status: 'serving' },
  version: '1.2.3',
  caller: { account: undefined, operations: ['read'] },
  stored,
  leader: 'node-1',
  disk,
};
const refused = new CairnError('unauthenticated', 'no');
const silent = new CairnError('canceled', 'canceled');

it.each<{ name: string; state: Partial<ServerState>; want: string[] }>([
  { name: 'nothing', state: {}, want: [] },
  { name: 'a full disk', state: { health: { status: 'read_only', reason: 'no_space' } }, want: ['no_space'] },
  {
    name: 'a full disk, once',
    state: { health: { status: 'read_only', reason: 'no_space' }, disk: { ...disk, freeBytes: 0 } },
    want: ['no_space'],
  },
  { name: 'little space', state: { disk: { ...disk, freeBytes: gib / 2 } }, want: ['little_space'] },
  {
    name: 'little of much',
    state: { stored: { blobs: 5, bytes: 3000 * gib, damaged: 0, unreadable: 0 } },
    want: ['little_space'],
  },
  {
    name: 'blobs that are damaged, or cannot be read',
    state: { stored: { blobs: 5, bytes: gib, damaged: 1, unreadable: 2 } },
    want: ['damaged_blobs', 'unreadable_blobs'],
  },
  {
    name: 'a bucket that knows more than the metadata, or less',
    state: { stored: { ...stored, bucket: { forgotten: 1, missing: 2 } } },
    want: ['forgotten_objects', 'missing_objects'],
  },
  { name: 'a disk that fails', state: { health: { status: 'read_only', reason: 'storage' } }, want: ['storage'] },
  { name: 'what is yet to come', state: { health: { status: 'read_only', reason: 'moon' } }, want: ['moon'] },
  { name: 'the end', state: { health: { status: 'draining' } }, want: ['draining'] },
  { name: 'maintenance', state: { disk: { ...disk, inMaintenance: ['node-1'] } }, want: ['maintenance'] },
  { name: 'no leader', state: { leader: '', disk: undefined }, want: ['no_leader'] },
  {
    name: 'metadata that is away',
    state: { caller: silent, stored: new CairnError('unavailable', 'away'), leader: silent, disk: undefined },
    want: ['no_metadata'],
  },
  { name: 'nothing on a port for HTTP alone', state: { caller: new CairnError('unimplemented', 'no') }, want: [] },
  {
    name: 'no account',
    state: { caller: refused, stored: refused, leader: refused, disk: undefined },
    want: ['unauthenticated'],
  },
])('tells of $name', ({ state, want }) => {
  const problems = problemsOf({ ...well, ...state }, { url: 'http://store:9000/', credentialsAdvice: 'log in' });
  expect(problems.map(({ code }) => code)).toEqual(want);
  for (const { message, advice } of problems) expect([message, advice]).not.toContain('');
});
