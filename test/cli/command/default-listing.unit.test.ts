import { expect, it } from 'vitest';
import { CairnError, type ErrorCode } from '../../../src/base/errors.js';
import { defaultListing } from '../../../src/cli/command/default-listing.js';

/** `absence` is the error for a name that does not exist. */
async function listed(args: string[], names: string[], absence?: ErrorCode): Promise<string[]> {
  async function* list(name: string | undefined) {
    const found = names.filter((each) => name === undefined || each === name);
    if (found.length === 0 && absence !== undefined) throw new CairnError(absence, 'no such name');
    yield* found;
  }
  const items: string[] = [];
  for await (const item of defaultListing({ args }, args[1], list)) items.push(item);
  return items;
}

it.each([
  { args: ['list'], names: ['a', 'b'], want: ['a', 'b'] },
  { args: ['list'], names: ['a', 'list'], want: ['list'] },
  { args: ['list', 'a'], names: ['a', 'list'], want: ['a'] },
  { args: ['ls'], names: ['a', 'list'], want: ['a', 'list'] },
  { args: ['ls', 'list'], names: ['a'], want: [] },
])('$args lists $want of $names', async ({ args, names, want }) => {
  expect(await listed(args, names)).toEqual(want);
});

it('takes "list" for the alias if that name is missing or forbidden, but not after another error', async () => {
  expect(await listed(['list'], ['a'], 'not_found')).toEqual(['a']);
  expect(await listed(['list'], ['a'], 'permission_denied')).toEqual(['a']);
  await expect(listed(['list'], ['a'], 'unavailable')).rejects.toMatchObject({ code: 'unavailable' });
});
