// A server pauses between two counts of a namespace. Whatever frees a part of its quota must say how much, so that
// a write that may fit now ends that pause.

import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { rowCost } from '../../../src/base/names/namespace.js';
import { NameQuotas } from '../../../src/names/namespace/name-quotas.js';
import { content, namedOperations, treeNode } from '../../support/access/named-operations.js';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';

const directory = suiteDirectory('freed-quota');
let teams: Teams;
beforeAll(async () => {
  teams = await startTeams(join(directory, 'data'), { workers: 0 });
  for (const bytes of [content, treeNode]) await teams.root.client.put(bytes);
});
afterAll(() => teams.close());

const rules = ['DeleteFile', 'RenameFile', 'DeleteNamedTree', 'RemovePins', 'DeleteStream', 'DELETE /lfs/'];

it.each(rules)('%s tells the quotas', async (rule) => {
  const onFreed = vi.spyOn(NameQuotas.prototype, 'onFreed');
  onTestFinished(() => onFreed.mockRestore());
  const { create, attempt } = namedOperations.find((each) => each.rule.includes(rule) && each.operation === 'delete')!;
  const name = `web/${rules.indexOf(rule)}`;
  const id = await create(teams.root, name);
  onFreed.mockClear();
  expect(await attempt(teams.root, name, id)).toBe(true);
  expect(onFreed).toHaveBeenCalledWith(
    name,
    expect.toSatisfy((bytes) => bytes >= rowCost(0)),
  );
});
