// The SQL that a database stores once and keeps. It includes values of limits, so tuning one of those changes it too.

import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import { ensureSchema } from '../../../src/meta/postgres/postgres-schema.js';

const [, tables, , functions] = ensureSchema('cairn').split('$objects$');
const storedSql = tables! + functions;

it('creates the same tables and functions as the build that has last migrated a database', () => {
  const advice = 'the stored SQL has changed, which needs a migration in ensureSchema';
  expect(hash('sha256', storedSql), advice).toBe('1c5e232025b72c3ad09ccbba0e152ee5ca9a75be35a6951d2be375c43ea73423');
});

it('locks the state row before a commit reads earlier commits or keys', () => {
  const commit = storedSql.slice(storedSql.indexOf('function commit_txns'));
  const beforeReads = commit.slice(0, commit.search(/checked_state|from commits|holds_all|apply_writes/));
  expect(beforeReads).toContain('from state for update');
});
