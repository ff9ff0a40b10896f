// Content stays in the thread that accepted it. This test sends a request for every route and RPC to a server with a
// worker, and notes which arrive in the main thread, which is the test's own.

import { type DescMessage, ScalarType } from '@bufbuild/protobuf';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { gatewayNames } from '../../src/api/gateway/gateway-deps.js';
import { Router } from '../../src/api/http/router.js';
import { FastPath } from '../../src/api/rpc/fast-path/fast-path.js';
import { methods, ruleOf } from '../support/access/permission-table.js';
import { ask } from '../support/protocols/http-client.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { type Served, serve } from '../support/servers/served.js';

/** What the main thread serves although it carries content, and why. */
const exceptions: Record<string, readonly string[]> = {
  'the main thread orders the records of a stream, and relays them to its readers': [
    'GET /streams/{key...}',
    'POST /streams/{key...}',
    'PUT /streams/{key...}',
    'StreamService/AppendRecords',
    'StreamService/Publish',
    'StreamService/Subscribe',
  ],
  'each call locks or holds a version of a numbered file': ['Read', 'StreamRead', 'StreamWrite', 'Write'].map(
    (name) => `StorageService/${name}`,
  ),
  'only the main thread has the stored forms, which backups and repairs copy': [
    'CopyService/ReadFrames',
    'CopyService/WriteCopies',
    'CopyService/WriteCopy',
  ],
  'a single server refuses the call, and the workers of a replica serve it': ['AgentService/TakeBlob'],
  'the response needs the metadata for each of its many files': [
    'GET /api/v1/folders/archive',
    'POST /api/v1/files/batch/download',
  ],
  'the main thread finds the thread that has an upload': ['UploadRelayService/FeedOpenUpload'],
  'the form can name any route': ['POST /save'],
};

/** Outside the file API, whose OpenAPI document says which bodies are JSON, every other route counts as carrying content. */
const ownPages = /^\/(|ui\/.*|docs\/.*|healthz|readyz|livez|metrics.*)$/;
/** Every other field of bytes counts as content. */
const hashOrKey =
  /^(after|blake3|blob|copies|damaged|end|expected_digest|(expected_)?hash(es)?|hold_id|keys?|like|manifest|missing|(new_|old_|source_)?tree|padding|range_end|sha256|start|through|v6)$/;
/** Their bytes are rows of the metadata, key records, hashes or schemas. */
const metadataCalls = /\.(EventService|MetaService|ServerReflection)\/|(Notes|Keys|Parts|Sweep|RestoreUsers)$/;

const data = suiteDirectory('content');
let served: Served;
beforeAll(async () => {
  served = await serve(undefined, { data, workers: 1, gateways: gatewayNames });
});
afterAll(() => served.server.close());

interface Body {
  readonly content?: Record<string, unknown>;
}
type Operation = { readonly requestBody?: Body; readonly responses: Record<string, Body> } | undefined;

async function* forwardedRoutes(): AsyncGenerator<string> {
  const arrived = vi.spyOn(Router.prototype, 'find');
  onTestFinished(() => arrived.mockRestore());
  const { paths } = JSON.parse(`${(await ask('h1', `${served.url}/api/v1/openapi.json`)).body}`);
  for (const { route } of (arrived.mock.contexts[0] as Router).routes) {
    for (const method of Object.keys(route.methods)) {
      const operation: Operation = paths[route.path]?.[method.toLowerCase()];
      const types =
        operation && Object.keys({ ...operation.requestBody?.content, ...operation.responses[200]?.content });
      if (ownPages.test(route.path) || types?.every((type) => type === 'application/json')) continue;
      arrived.mockClear();
      const headers = { accept: route.accept ?? '*/*', 'if-match': '"other"' };
      await ask('h1', served.url + route.path.replace(/\{.*?\}/g, 'x'), { method, headers });
      if (arrived.mock.calls.length > 0) yield `${method} ${route.path}`;
    }
  }
}

function hasContent(message: DescMessage, outer: readonly DescMessage[] = []): boolean {
  return message.fields.some(({ name, scalar, message: inner }) =>
    inner
      ? !outer.includes(inner) && hasContent(inner, [message, ...outer])
      : scalar === ScalarType.BYTES && !hashOrKey.test(name),
  );
}

async function* forwardedMethods(): AsyncGenerator<string> {
  const arrived = vi.spyOn(FastPath.prototype, 'matchStream');
  onTestFinished(() => arrived.mockRestore());
  for (const method of methods) {
    if (metadataCalls.test(ruleOf(method))) continue;
    const readsContent = /\.(Delta|Cache)Service$/.test(method.parent.typeName);
    if (!readsContent && !hasContent(method.input) && !hasContent(method.output)) continue;
    arrived.mockClear();
    const headers = { 'content-type': 'application/grpc', te: 'trailers' };
    await ask('h2', `${served.url}/${ruleOf(method)}`, { method: 'POST', headers });
    if (arrived.mock.calls.length > 0) yield `${method.parent.name}/${method.name}`;
  }
}

it('forwards no request that carries content, unless the list has a reason', async () => {
  const forwarded: string[] = [];
  for (const requests of [forwardedRoutes(), forwardedMethods()])
    for await (const each of requests) forwarded.push(each);
  expect(forwarded.sort()).toEqual(Object.values(exceptions).flat().sort());
});
