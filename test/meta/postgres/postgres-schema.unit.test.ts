// The SQL that a database stores once and keeps. It includes values of `limits`, so tuning one of those changes it too.

import { hash } from 'node:crypto';
import { expect, it } from 'vitest';
import { ensureSchema, schemaFormat } from '../../../src/meta/postgres/postgres-schema.js';

/** Never change an entry: existing databases have that SQL. */
const sha256ByFormat: Record<number, string> = {
  1: 'cef476f7ce402c32f400c851f553532ac34e5f831230c6a43f322c6f69ca1e33',
};

const storedSql = ensureSchema('cairn').split('$objects$')[1]!;

it('creates the same tables and functions as every other build with its format', () => {
  const advice = 'the stored SQL has changed, which needs a new schemaFormat and a migration';
  expect(hash('sha256', storedSql), advice).toBe(sha256ByFormat[schemaFormat]);
});

it('locks the state row before a commit reads earlier commits or keys', () => {
  const commit = storedSql.slice(storedSql.indexOf('create function commit_txns'));
  const beforeReads = commit.slice(0, commit.search(/from commits|holds_all|apply_writes/));
  expect(beforeReads).toContain('from state for update');
});
