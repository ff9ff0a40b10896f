// Runs the Connect conformance suite against Cairn's listener with each RPC handler: Connect, gRPC and gRPC-Web over
// both HTTP versions. The feature files in conformance/ list what is unsupported, and why.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { build } from 'rolldown';
import { expect, it } from 'vitest';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { clientsDirectory, goProgram, installed, madeDirectory, run } from './toolchains.js';

const suiteModule = 'connectrpc.com/conformance';

describeWith('the Connect conformance suite', 'go', installed('go'), (go) => {
  it.each([
    { handler: 'general', featuresFile: 'features.yaml' },
    { handler: 'fast-path', featuresFile: 'fast-path-features.yaml' },
  ])('passes with the $handler handler', async ({ handler, featuresFile }) => {
    const suite = await goProgram('connectconformance', `${suiteModule}/cmd/connectconformance`);
    const { stdout: source } = await run(go, [
      ...['list', '-C', join(clientsDirectory, 'go'), '-m', '-f', '{{.Dir}}'],
      suiteModule,
    ]);
    const protoFiles = join(madeDirectory, 'conformance.binpb');
    await run(join(projectRoot, 'node_modules/.bin/buf'), ['build', join(source.trim(), 'proto'), '-o', protoFiles]);
    // The suite gives a server ten seconds to start. A single bundled file starts in half a second.
    const server = join(madeDirectory, 'conformance-server.js');
    await build({
      input: join(clientsDirectory, 'conformance/conformance-server.ts'),
      platform: 'node',
      output: { file: server, codeSplitting: false },
      logLevel: 'warn',
    });
    const features = join(clientsDirectory, 'conformance', featuresFile);
    const failed = join(madeDirectory, 'failed-cases.txt');
    const runCases = async (chosen: readonly string[]) => {
      const options = ['--mode', 'server', '--max-servers', '2', '--conf', features, ...chosen];
      const { stdout } = await run(suite, [...options, '--', process.execPath, server, protoFiles, handler], [0, 1]);
      expect(stdout).toMatch(/^\d+ passed, \d+ failed$/m);
      await writeFile(failed, [...stdout.matchAll(/^FAILED: (.*):$/gm)].map(([, name]) => name).join('\n'));
      return stdout;
    };
    const first = await runCases([]);
    // Failed cases are retried once. Some have a two-second timeout, which a busy machine can miss, and Go's HTTP
    // client may close a reused connection when it cancels a finished call. A real bug in the server fails both times.
    const last = /, 0 failed$/m.test(first) ? first : await runCases(['--run', `@${failed}`]);
    expect(last).toMatch(/, 0 failed$/m);
  });
});
