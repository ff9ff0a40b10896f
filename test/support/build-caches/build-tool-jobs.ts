// One cached step of each build tool, as a CI job runs it. The tools that the benchmark has recorded send those requests.
// Go's helper and saved directories are Cairn's own clients, and Bazel and Nix follow their protocols.

import { randomBytes } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { onTestFinished } from 'vitest';
import { parseToolTrace, type Tool } from '../../../bench/build-tools/trace.js';
import { systemClock as clock } from '../../../src/base/clock.js';
import { systemRandom as random } from '../../../src/base/random.js';
import { GoDirectory } from '../../../src/cli/gocacheprog/go-directory.js';
import { GoRemote } from '../../../src/cli/gocacheprog/go-remote.js';
import { ActionCache } from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { ByteStream } from '../../../src/gen/google/bytestream/bytestream_pb.js';
import { type TestServer, testDirectory } from '../servers/tiers.js';
import { sha256Of } from './bazel-results.js';

export interface ToolJob {
  /** What the tool's user gives to `cairn cache why`, by docs/operating/cache.md. */
  readonly seen: readonly [namespace: string, key: string];
  /** Resolves also if the server refuses the upload. */
  upload(output: Uint8Array<ArrayBuffer>): Promise<unknown>;
  isHit(): Promise<boolean>;
}

/** `name` is the namespace in the tool's settings, such as `web/pr/7`. The key follows from it. */
type OpenJob = (server: TestServer, token: string, name: string) => Promise<ToolJob>;

interface Recorded {
  readonly gateway: string;
  printed(hex: string): string;
  /** The part of the recorded path that has the namespace and the key, and its replacement. */
  readonly recorded: string;
  path(name: string, key: string): string;
}

const recordedJob =
  (tool: Tool, { gateway, printed, recorded, path }: Recorded): OpenJob =>
  async (server, token, name) => {
    const { kinds } = parseToolTrace(
      await readFile(new URL(`../../../bench/build-tools/${tool}.jsonl`, import.meta.url), 'utf8'),
    );
    const key = printed(sha256Of(name));
    const send = (method: string, body?: Uint8Array<ArrayBuffer>) => {
      const kind = kinds.find((each) => each.method === method && each.path.endsWith(recorded))!;
      const headers = Object.entries(kind.headers).map(([header, value]) => [
        header,
        value
          .replace('$size', `${body?.length}`)
          .replace('Basic $credentials', `Basic ${btoa(`token:${token}`)}`)
          .replace('$credentials', token),
      ]);
      return server.status(kind.path.replace(recorded, path(name, key)), {
        method,
        headers: Object.fromEntries(headers),
        ...(body && { body }),
      });
    };
    return {
      seen: [`${gateway}/${name}`, key],
      upload: (output) => send('PUT', output),
      isHit: async () => (await send('GET')) === 200,
    };
  };

const goJob: OpenJob = async ({ url }, token, namespace) => {
  const action = sha256Of(namespace);
  /** A build on a new machine. */
  const open = async () => {
    const directory = new GoDirectory(await testDirectory(), { clock, random });
    const connection = { url, urls: [url], options: { token } };
    const remote = new GoRemote({ connection, namespace, takesUploads: true, directory, clock, random, warn() {} });
    onTestFinished(() => remote.close());
    return { directory, remote };
  };
  return {
    seen: [`http/${namespace}`, action],
    async upload(output) {
      const { directory, remote } = await open();
      remote.upload(
        action,
        await directory.put(action, { outputId: sha256Of(output), createdAt: 0 }, Readable.from([output])),
      );
      await remote.drain();
    },
    isHit: async () => (await (await open()).remote.download(action)) !== undefined,
  };
};

const succeeds = (call: Promise<unknown>) =>
  call.then(
    () => true,
    () => false,
  );

const bazelJob: OpenJob = async ({ url }, token, instanceName) => {
  const sessionManager = new Http2SessionManager(url);
  onTestFinished(() => sessionManager.abort());
  const transport = createGrpcTransport({ baseUrl: url, sessionManager });
  const [results, bytes] = [createClient(ActionCache, transport), createClient(ByteStream, transport)];
  const action = { instanceName, actionDigest: { hash: sha256Of(instanceName), sizeBytes: 142n } };
  // A `RequestMetadata` with the tool's name in field 1, and the action's hash in field 2.
  const metadata = btoa(`\x0a\x07\x0a\x05bazel\x12\x40${action.actionDigest.hash}`).replaceAll('=', '');
  const call = {
    headers: { authorization: `Bearer ${token}`, 'build.bazel.remote.execution.v2.requestmetadata-bin': metadata },
  };
  return {
    seen: [`bazel/${instanceName}`, `${action.actionDigest.hash}/142`],
    async upload(output) {
      const digest = { hash: sha256Of(output), sizeBytes: BigInt(output.length) };
      const resourceName = `${instanceName}/uploads/1/blobs/${digest.hash}/${output.length}`;
      async function* messages() {
        for (let at = 0; at < output.length; at += 16_384) {
          const data = output.subarray(at, at + 16_384);
          yield { resourceName, data, writeOffset: BigInt(at), finishWrite: at + data.length === output.length };
        }
      }
      if (!(await succeeds(bytes.write(messages(), call)))) return;
      await results.updateActionResult({ ...action, actionResult: { outputFiles: [{ path: 'out', digest }] } }, call);
    },
    isHit: () => succeeds(results.getActionResult(action, call)),
  };
};

const nixJob: OpenJob = async (server, token, name) => {
  const info = `${sha256Of(name).slice(0, 32)}.narinfo`;
  return {
    seen: [`http/${name}`, info],
    async upload(body) {
      const archive = `nar/${sha256Of(body)}.nar`;
      if ((await server.status(`/cache/${name}/${archive}`, { method: 'PUT', body, token })) !== 200) return;
      await server.put(`/cache/${name}/${info}`, `URL: ${archive}\n`, token);
    },
    isHit: async () => (await server.status(`/cache/${name}/${info}`, { token })) === 200,
  };
};

const directoryJob: OpenJob = async (server, token, name) => {
  const client = server.client(token);
  return {
    seen: [`dir/${name}`, 'npm-1'],
    async upload(output) {
      const cwd = await testDirectory();
      await writeFile(join(cwd, 'out'), output);
      await succeeds(client.saveCache(`${name}/npm-1`, ['out'], { cwd }));
    },
    isHit: async () =>
      (await client.restoreCache(`${name}/npm-1`, ['out'], { cwd: await testDirectory() })) !== undefined,
  };
};

export const toolJobs = {
  ccache: recordedJob('ccache', {
    gateway: 'http',
    printed: (hex) => hex.slice(0, 33),
    recorded: 'ccache/0/$key',
    path: (name, key) => `${name}/${key.slice(0, 2)}/${key.slice(2)}`,
  }),
  sccache: recordedJob('sccache', {
    gateway: 'http',
    printed: (hex) => hex,
    recorded: 'sccache/0/0/0/$key',
    path: (name, key) => `${name}/${key[0]}/${key[1]}/${key[2]}/${key}`,
  }),
  gradle: recordedJob('gradle', {
    gateway: 'http',
    printed: (hex) => hex.slice(0, 32),
    recorded: 'gradle/$key',
    path: (name, key) => `${name}/${key}`,
  }),
  turborepo: recordedJob('turborepo', {
    gateway: 'turbo',
    printed: (hex) => hex.slice(0, 16),
    recorded: '$key?slug=web',
    path: (name, key) => `${key}?slug=${name}`,
  }),
  nx: recordedJob('nx', {
    gateway: 'nx',
    printed: (hex) => `${BigInt(`0x${hex.slice(0, 16)}`)}`,
    recorded: '/v1/cache/$key',
    path: (name, key) => `/nx/${name}/v1/cache/${key}`,
  }),
  gocacheprog: goJob,
  bazel: bazelJob,
  nix: nixJob,
  directory: directoryJob,
} satisfies Record<Tool, OpenJob> & Record<string, OpenJob>;

/** Larger than the values that a quota may let through, and incompressible. */
export const newOutput = (): Uint8Array<ArrayBuffer> => randomBytes(400_000);
