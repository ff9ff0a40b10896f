// What grants cost: small GETs and GetActionResult with a scoped token, beside an unscoped token on the same server.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { create, toBinary } from '@bufbuild/protobuf';
import { createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { hashHex } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import {
  ActionCache,
  GetActionResultRequestSchema,
} from '../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { buildOutput } from '../build-outputs.js';
import type { Effort, Subject } from '../harness.js';
import { envelope } from '../http2-client.js';
import { http2Load, put, wrkSubject } from '../load.js';
import { findProgram, missingPrograms, type Program } from '../programs.js';
import { compare } from '../report.js';
import { spawnSecuredCairn } from '../secured-cairn.js';
import { byDefault } from '../servers.js';

const namespace = 'team-7/main';
const otherNamespaces = Array.from({ length: 7 }, (_, index) => `team-${index}`);

export async function scopedToken(directory: string, scale: number, effort: Effort): Promise<string> {
  const server = await spawnSecuredCairn(join(directory, 'cairn'), ['--gateway', 'bazel,http']);
  const client = connect(server.url, { token: server.token });
  const sessionManager = new Http2SessionManager(server.url);
  try {
    const grants = [...otherNamespaces, namespace].map((each) => ({ namespace: each, operations: ['read', 'write'] }));
    const { token } = await (await client.accounts()).createToken({ grants });
    const { data, sha256 } = buildOutput(4096);
    const { digest } = await client.put(data);
    await put(`${server.url}/cache/${namespace}/cas/${sha256}`, data, server.headers);
    const output = { hash: sha256, sizeBytes: BigInt(data.length) };
    const action = { instanceName: namespace, actionDigest: output };
    const actionResult = { outputFiles: ['a', 'b', 'c'].map((path) => ({ path, digest: output })) };
    const cache = createClient(ActionCache, createGrpcTransport({ baseUrl: server.url, sessionManager }));
    await cache.updateActionResult({ ...action, actionResult }, { headers: server.headers });
    const body = join(directory, 'request');
    await writeFile(
      body,
      envelope(toBinary(GetActionResultRequestSchema, create(GetActionResultRequestSchema, action))),
    );

    type Load = (name: string, headers: Readonly<Record<string, string>>) => Subject;
    const gets: Load = (name, headers) =>
      wrkSubject(name, {
        url: `${server.url}/blobs/${hashHex(digest.hash)}`,
        connections: 64,
        seconds: 2 * scale,
        headers,
      });
    const results: Load = (name, headers) => ({
      name,
      async run() {
        const [path, calls] = [`/${ActionCache.typeName}/GetActionResult`, 30_000 * scale ** 2];
        const received = await http2Load({ url: server.url, path, body, headers, calls: Math.ceil(calls), width: 64 });
        if (received < 200 * calls) throw new Error(`${name}: some calls failed`);
        return Math.ceil(calls);
      },
    });
    const section = (title: string, program: Program, load: Load) => {
      const subjects = [
        { ...load('a token for the whole store', server.headers), server },
        { ...load(`a token with ${grants.length} grants`, { authorization: `Bearer ${token}` }), server, budget: 0.9 },
      ];
      return compare(
        {
          title: `Scoped token: ${title}`,
          about: `The server runs ${byDefault}. The client is ${program}, with 64 calls in flight.`,
          unit: 'calls',
          baselineCount: 1,
          missing: missingPrograms([program]),
          close: async () => {},
          subjects: findProgram(program) === undefined ? [] : subjects,
        },
        effort,
      );
    };
    return `${await section('GETs of 4 KiB', 'wrk', gets)}\n${await section('GetActionResult, 3 outputs', 'h2load', results)}`;
  } finally {
    sessionManager.abort();
    client.close();
    await server.close();
  }
}
