// The conformance suite of the Connect project, against Cairn's port and general handler: Connect, gRPC and gRPC-Web over both
// versions of HTTP. What is not claimed is named in conformance/features.yaml, with its reason; whatever is claimed passes.
// The lane answers methods of our own alone, which the suite cannot call: `lane.differential.integration.test.ts` holds it against the
// handler that is tested here.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { build } from 'rolldown';
import { expect, it } from 'vitest';
import { projectRoot } from '../support/project-root.js';
import { describeWith } from '../support/shared.js';
import { clientsDirectory, goProgram, installed, madeDirectory, run } from './toolchains.js';

const suiteModule = 'connectrpc.com/conformance';

describeWith('the Connect conformance suite', 'go', installed('go'), (go) => {
  it('passes', async () => {
    const suite = await goProgram('connectconformance', `${suiteModule}/cmd/connectconformance`);
    const { stdout: source } = await run(go, [
      ...['list', '-C', join(clientsDirectory, 'go'), '-m', '-f', '{{.Dir}}'],
      suiteModule,
    ]);
    const protoFiles = join(madeDirectory, 'conformance.binpb');
    await run(join(projectRoot, 'node_modules/.bin/buf'), ['build', join(source.trim(), 'proto'), '-o', protoFiles]);
    // The suite waits ten seconds for a server; one file starts in half of one.
    const server = join(madeDirectory, 'conformance-server.js');
    await build({
      input: join(clientsDirectory, 'conformance/conformance-server.ts'),
      platform: 'node',
      external: /^(@napi-rs\/|blake3-wasm)/,
      output: { file: server, codeSplitting: false },
      logLevel: 'warn',
    });
    const features = join(clientsDirectory, 'conformance/features.yaml');
    const failed = join(madeDirectory, 'failed-cases.txt');
    const runCases = async (chosen: readonly string[]) => {
      const options = ['--mode', 'server', '--max-servers', '2', '--conf', features, ...chosen];
      const { stdout } = await run(suite, [...options, '--', process.execPath, server, protoFiles], [0, 1]);
      expect(stdout).toMatch(/^\d+ passed, \d+ failed$/m);
      await writeFile(failed, [...stdout.matchAll(/^FAILED: (.*):$/gm)].map(([, name]) => name).join('\n'));
      return stdout;
    };
    const first = await runCases([]);
    // Some cases have two seconds, which a busy machine may not have; and Go's HTTP client, when it gives up a call that has ended,
    // may close a connection on which the next one has begun. What is wrong with the server is wrong a second time.
    const last = /, 0 failed$/m.test(first) ? first : await runCases(['--run', `@${failed}`]);
    expect(last).toMatch(/, 0 failed$/m);
  });
});
