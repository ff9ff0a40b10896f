import { Command } from 'commander';
import { expect, it } from 'vitest';
import { addServerFlags, configOf } from '../../../src/cli/serve/server-flags.js';

function windowOf(flags: string): number | undefined {
  const command = new Command().exitOverride().configureOutput({ writeErr() {} });
  addServerFlags(command);
  return configOf(command.parse(`--commit-window ${flags}`.split(' '), { from: 'user' })).bucket
    ?.commitWindowMilliseconds;
}

it('reads milliseconds and seconds', () => {
  expect(['0s', '250ms', '5s'].map((time) => windowOf(`${time} --store s3://b/p`))).toEqual([0, 250, 5000]);
});

it.each(['500 --store s3://b/p', '6s --store s3://b/p'])('refuses %s', (flags) => {
  expect(() => windowOf(flags)).toThrow('--commit-window');
});
