// What the first edit of a whole blob costs a server, with the conversion of its base.

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { hashHex } from '../../../../src/base/digest.js';
import { diskSpaceOf } from '../../../../src/base/node/disk-space.js';
import { mib } from '../../../../src/base/units.js';
import { connect } from '../../../../src/client/client.js';
import { noise, smallEdits, spliced } from '../../../support/content/edits.js';
import { makeSmallDisk, smallDisks } from '../../../support/disk/small-disk.js';
import { startCairnServer } from '../../../support/processes/cairn-process.js';
import { describeWith } from '../../../support/runner/shared.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';
import { serve } from '../../../support/servers/served.js';

const size = 48 * mib;
const directory = suiteDirectory('first-edit');

describeWith('the reads of a server', 'Linux', process.platform === 'linux', () => {
  it('are at most 3.1 times the image', async () => {
    const data = join(directory, 'data');
    const server = await startCairnServer(['--data', data, '--workers', '1'], { ownProcess: true });
    const client = connect(server.url);
    onTestFinished(async () => {
      client.close();
      await server.stop();
    });
    const readBytes = () => Number(/rchar: (\d+)/.exec(readFileSync(`/proc/${server.child.pid}/io`, 'utf8'))![1]);
    const thin = spliced(Buffer.alloc(size), size / 4, 'a file in empty space', 21);
    // Empty space has chunks of 2 MiB, and a few of them are read again, whatever the size of the image.
    const cases = [
      [noise(1, size), smallEdits.insertion!, 0],
      [thin, (bytes: Buffer) => spliced(bytes, size / 4, 'other', 5), 6 * mib],
    ] as const;
    for (const [base, change, fixedBytes] of cases) {
      const { digest: like } = await client.put(base);
      const isWhole = () => readdirSync(join(data, 'large'), { recursive: true }).join().includes(hashHex(like.hash));
      expect(isWhole()).toBe(true);
      const before = readBytes();
      await client.put(change(base), { like });
      await expect.poll(isWhole).toBe(false);
      expect((readBytes() - before - fixedBytes) / size).toBeLessThan(3.1);
      expect(base.equals(await client.bytes(like))).toBe(true);
    }
  });
});

describeWith('a disk without space for a second copy', 'root and unshare', smallDisks, () => {
  it('refuses the first edit, and says what it needs', async () => {
    const disk = await makeSmallDisk('48m');
    const { server, url } = await serve(undefined, { data: join(disk.directory, 'data') });
    const client = connect(url);
    onTestFinished(async () => {
      client.close();
      await server.close();
      await disk.remove();
    });
    const base = noise(1, 24 * mib);
    const { digest: like } = await client.put(base);
    expect((await diskSpaceOf(disk.directory)).freeBytes).toBeLessThan(base.length);
    await expect(client.put(smallEdits.overwrite!(base), { like })).rejects.toMatchObject({
      code: 'no_space',
      reason: 'first_edit',
      message: expect.stringMatching(/28(\.0)? MiB.*later edits/),
    });
  });
});

it('a cache without space for a second copy says what the first edit needs', async () => {
  const cache = { bytesMax: 20 * mib, keepSeconds: 3600 };
  const { server, url } = await serve(undefined, { data: join(directory, 'cache'), cache });
  const client = connect(url);
  onTestFinished(async () => {
    client.close();
    await server.close();
  });
  const base = noise(1, 12 * mib);
  const { digest: like } = await client.put(base);
  await expect(client.put(smallEdits.overwrite!(base), { like })).rejects.toMatchObject({
    code: 'no_space',
    reason: 'first_edit',
    message: expect.stringMatching(/16(\.0)? MiB.*later edits.*the cache is full/),
  });
});
