// Stores and looks up Bazel's action results on a test server.

import { createHash } from 'node:crypto';
import { create, toBinary } from '@bufbuild/protobuf';
import { ActionResultSchema } from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import type { TestServer } from '../servers/tiers.js';

export const sha256Of = (bytes: string | Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

/** Uploads the outputs, and then the result, over HTTP. Returns the result's path. */
export async function putResult(
  server: TestServer,
  instance: string,
  action: string,
  outputs: readonly Uint8Array[],
  token?: string,
): Promise<string> {
  for (const output of outputs) await server.put(`/cas/${sha256Of(output)}`, new Uint8Array(output), token);
  const outputFiles = outputs.map((output, index) => ({
    path: `${action}-${index}`,
    digest: { hash: sha256Of(output), sizeBytes: BigInt(output.length) },
  }));
  const path = `/${instance}/ac/${sha256Of(action)}`;
  await server.put(path, toBinary(ActionResultSchema, create(ActionResultSchema, { outputFiles })), token);
  return path;
}
