import { existsSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { EmptyMountGuard } from '../../../src/cli/sync/empty-mount.js';
import { testDirectory } from '../../support/servers/tiers.js';

const otherDevice = '/dev/shm';
const hasOtherDevice = existsSync(otherDevice) && statSync(otherDevice).dev !== statSync(tmpdir()).dev;

it.runIf(hasOtherDevice)('refuses a directory only while it is empty and on another device', async () => {
  const [mounted, bare] = [await testDirectory(), mkdtempSync(join(otherDevice, 'cairn-'))];
  onTestFinished(() => rmSync(bare, { recursive: true }));
  const guard = new EmptyMountGuard();
  for (const _ of [1, 2]) guard.check(mounted);
  for (const _ of [1, 2]) expect(() => guard.check(bare)).toThrow('unmounted');
  guard.check(mounted);
  writeFileSync(join(bare, 'file'), '');
  guard.check(bare);
});
