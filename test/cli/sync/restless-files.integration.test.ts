import { mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  changingFileMilliseconds,
  fileStableMilliseconds,
  RestlessFiles,
} from '../../../src/cli/sync/restless-files.js';
import { ManualClock } from '../../support/time/manual-clock.js';

let directory: string;
let log: string;

beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-restless-'));
  log = join(directory, 'log');
  writeFileSync(log, '');
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

it('skips a constantly written file until a timeout, or until the writing stops', () => {
  const clock = new ManualClock();
  const files = new RestlessFiles(clock);
  const write = () => utimesSync(log, clock.now() / 1000, clock.now() / 1000);
  write();
  expect(files.isResting('log', log)).toBe(false);
  files.add('log');
  expect([files.isResting('log', log), files.takeResting(), files.takeResting()]).toEqual([true, true, false]);

  clock.advance(fileStableMilliseconds);
  expect(files.isResting('log', log)).toBe(false);
  // The file is not tracked again until it changes during a read.
  write();
  expect(files.isResting('log', log)).toBe(false);

  files.add('log');
  clock.advance(changingFileMilliseconds);
  write();
  expect(files.isResting('log', log)).toBe(false);
  files.add('log');
  rmSync(log);
  expect(files.isResting('log', log)).toBe(false);
});
