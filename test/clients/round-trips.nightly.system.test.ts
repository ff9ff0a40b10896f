// The round trips of transfers by the TypeScript client, the command and grpcio.

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { clientLimits } from '../../src/base/limits/client.js';
import { transferLimits } from '../../src/base/limits/transfer.js';
import { connect } from '../../src/client/connect.js';
import { slowLinkSamplesCount } from '../../src/client/transport/link-meter.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { type LockstepProxy, startLockstepProxy, threadStates } from '../support/network/lockstep-proxy.js';
import { finished, spawnCairn } from '../support/processes/cairn-process.js';
import { lowerLimits } from '../support/runner/lower-limits.js';
import { describeWith } from '../support/runner/shared.js';
import { type Served, serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { clientsDirectory, installed, pythonCommand, pythonProgram } from './toolchains.js';

const kib = 1024;
const mib = 1024 * kib;
const roundTripsMax = 20;
/** The command's probe for compression has timeouts, so it is off here, and its round trips are deducted. */
const commandRoundTripsMax = roundTripsMax - slowLinkSamplesCount;

describeWith('round trips', "Linux's /proc", threadStates, () => {
  let served: Served;
  let proxy: LockstepProxy;
  let cwd: string;
  beforeEach(async () => {
    cwd = await mkdtemp(join(tmpdir(), 'cairn-round-trips-'));
    served = await serve(new MemoryStore(), { gateways: ['bazel'] });
    proxy = await startLockstepProxy(served.port);
  });
  afterEach(async () => {
    proxy.close();
    await served.server.close();
    await rm(cwd, { recursive: true, force: true });
  });

  async function expectFew(...args: string[]): Promise<void> {
    const child = spawnCairn([...args, '--compression=never'], { server: proxy.url, cwd });
    const result = finished(child);
    expect(await proxy.count(result, child.pid), args.join(' ')).toBeLessThanOrEqual(commandRoundTripsMax);
    expect(await result).toMatchObject({ code: 0 });
  }

  it('of the library: 64 MiB up and down, and then 512 KiB', async () => {
    lowerLimits(transferLimits, { linkProbeMillisecondsMax: 600_000 });
    lowerLimits(clientLimits, { clientPingIntervalMilliseconds: 600_000 });
    const client = connect(proxy.url);
    onTestFinished(() => client.close());
    const bytes = randomBytes(64 * mib);
    expect(await proxy.count(client.put(bytes))).toBeLessThanOrEqual(roundTripsMax);
    expect(await proxy.count(client.bytes(digestBlob(bytes)))).toBeLessThanOrEqual(roundTripsMax);
    expect(await proxy.count(client.put(bytes.subarray(0, 512 * kib)))).toBe(1);
  });

  it('of the command: 64 MiB up', async () => {
    await writeFile(join(cwd, 'large'), randomBytes(64 * mib));
    await expectFew('put', 'large');
  });

  it.each([
    { up: 'sync source --name far', down: 'checkout far target' },
    { up: 'file put -r source', down: 'file get -r source -o target' },
  ])('of the command: $up and back, with 64 files of 300 KiB', async ({ up, down }) => {
    await mkdir(join(cwd, 'source'));
    for (let i = 0; i < 64; i++) await writeFile(join(cwd, `source/${i}`), randomBytes(300 * kib));
    await expectFew(...up.split(' '));
    await expectFew(...down.split(' '));
    expect((await readdir(join(cwd, 'target'))).filter((name) => name !== '.cairn')).toHaveLength(64);
  });

  describeWith('of grpcio', pythonCommand, installed(pythonCommand), () => {
    it('64 MiB up and down, and then 512 KiB', async () => {
      const args = [join(clientsDirectory, 'python/byte_stream.py'), new URL(proxy.url).host];
      const child = spawn(await pythonProgram(), args, { stdio: ['pipe', 'pipe', 'inherit'] });
      onTestFinished(() => void child.kill());
      const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
      const count = (line: string) => {
        child.stdin.write(`${line}\n`);
        const done = lines.next().then(({ value }) => expect(value).toBe('done'));
        return proxy.count(done, child.pid);
      };
      expect(await count(`write ${64 * mib}`)).toBeLessThanOrEqual(roundTripsMax);
      expect(await count(`read ${64 * mib}`)).toBeLessThanOrEqual(roundTripsMax);
      expect(await count(`write ${512 * kib}`)).toBe(1);
    });
  });
});
