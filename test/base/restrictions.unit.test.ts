import { expect, it } from 'vitest';
import { type ChangeKind, refuseRestrictions } from '../../src/base/restrictions.js';

it.each<[ChangeKind, unknown, object, string]>([
  ['any', { dryRun: true }, {}, 'dryRun'],
  ['any', { 'Dry-Run': 'yes' }, {}, 'Dry-Run'],
  ['any', new URLSearchParams('dry_run'), {}, 'dry_run'],
  ['any', new URLSearchParams('dry_run=1&dry_run=0'), {}, 'dry_run'],
  ['any', { dry_run: true }, { dryRun: false }, 'dry_run'],
  ['any', { ifVersion: 0 }, {}, 'ifVersion'],
  ['any', { dry_run: { toString: 1 } }, {}, 'dry_run'],
  ['overwrite', { overwrite: false }, { ifExists: 'version' }, 'overwrite'],
  ['moveFolder', new URLSearchParams('only[]=a'), {}, 'only[]'],
  ['token', { expiresIn: 60n }, { seconds: 900 }, 'expiresIn'],
])('%s refuses %o beside %o', (kind, given, obeyed, id) => {
  expect(() => refuseRestrictions(kind, given, obeyed)).toThrow(
    expect.objectContaining({ code: 'invalid_argument', subject: { kind: 'parameter', id } }),
  );
});

it.each<[ChangeKind, unknown, object]>([
  ['any', { trace: 1, constructor: 2 }, {}],
  ['any', { dryRun: false, dry_run: 'False', ifMatch: undefined, if_match: null }, {}],
  ['any', null, {}],
  ['overwrite', { overwrite: true, if_exists: 'version', failIfExists: false }, {}],
  ['overwrite', { version: 3, name: 'a', path: 'b' }, {}],
  ['overwrite', { overwrite: false }, { ifExists: 'fail' }],
  ['moveFolder', { exclude: [] }, {}],
  ['token', { expiresIn: '900' }, { seconds: 900 }],
])('%s accepts %o beside %o', (kind, given, obeyed) => {
  expect(() => refuseRestrictions(kind, given, obeyed)).not.toThrow();
});
