// The routes of the build tools' cache values, and of blobs.

import { hash } from 'node:crypto';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { CairnError } from '../../../src/base/errors.js';
import {
  ActionCache,
  type ActionResult,
  ActionResultSchema,
  ContentAddressableStorage,
} from '../../../src/gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { RetentionService } from '../../../src/gen/cairn/v1/retention_service_pb.js';
import { TierService } from '../../../src/gen/cairn/v1/tier_service_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { encodeCacheKey, recordKeyOf } from '../../../src/names/cache-key/cache-key.js';
import { messages } from '../../support/access/named-operations.js';
import { blake3Of } from '../interfaces.js';
import type { Connection } from './connection.js';
import { bytesOf } from './contents.js';
import type { Kind, Write, WriteRoute } from './kind.js';

const newContent: Kind['newContent'] = (contents, base) => contents.plain(base);
const split = (name: string) => name.split('/') as [namespace: string, key: string];

export const deleteKey = (gateway: string) => async (via: Connection, name: string) => {
  const [namespace, key] = split(name);
  const { deleted } = await via.rpc(RetentionService).deleteCacheKey({ namespace: `${gateway}/${namespace}`, key });
  if (!deleted) throw new CairnError('not_found', 'no key was deleted');
};

function value(
  gateway: string,
  label: string,
  pathOf: (namespace: string, key: string) => string,
  otherWrites: Kind['writes'] = {},
): Kind {
  const path = (name: string) => pathOf(...split(name));
  return {
    name: `${gateway} value`,
    family: 'key',
    isWriteOnce: gateway === 'nx',
    newContent,
    writes: {
      [label]: { send: (via, { name, content }) => via.send(`PUT ${path(name)}`, bytesOf(content)) },
      ...otherWrites,
    },
    reads: { GET: async (via, name) => ({ content: await via.download(path(name)) }) },
    removals: {
      DeleteCacheKey: deleteKey(gateway),
      ...(gateway === 'http' && { DELETE: (via, name) => via.send(`DELETE ${path(name)}`) }),
    },
  };
}

function turboKey({ name }: Write) {
  const [namespace, key] = split(name);
  return { namespace: `turbo/${namespace}`, key };
}

/** The calls with which a tier passes its clients' values on. */
const tierWrites: Record<string, WriteRoute> = {
  WriteValues: {
    send: (via, write) =>
      via
        .rpc(TierService)
        .writeValues({ values: [{ name: { key: turboKey(write) }, content: bytesOf(write.content) }] }),
  },
  UploadValue: {
    send(via, write) {
      const [name, data] = [{ key: turboKey(write) }, bytesOf(write.content)];
      return via.rpc(TierService).uploadValue(messages<object>({ name }, { data, isLast: true }));
    },
  },
  WriteKeys: {
    async send(via, write) {
      const [key, bytes] = [turboKey(write), bytesOf(write.content)];
      await via.send('POST /blobs', bytes);
      const value = encodeCacheKey({ ...key, blob: digestBlob(bytes), details: {}, writtenAt: Date.now() });
      await via.rpc(TierService).writeKeys({ records: [{ key: recordKeyOf(key), value }] });
    },
  },
};

function actionOf(name: string) {
  const [instanceName, key] = split(name);
  return { instanceName, actionDigest: { hash: hash('sha256', key), sizeBytes: 1n } };
}

function resultPath(name: string): string {
  const { instanceName, actionDigest } = actionOf(name);
  return `/${instanceName}/ac/${actionDigest.hash}`;
}

/** Uploads the content, and returns a result that has it as its output. */
async function uploadOutput(via: Connection, { content }: Write): Promise<ActionResult> {
  const digest = { hash: hash('sha256', bytesOf(content)), sizeBytes: BigInt(content.size) };
  await via.send(`PUT /cas/${digest.hash}`, bytesOf(content));
  return create(ActionResultSchema, { outputFiles: [{ path: 'content', digest }] });
}

export const bazelResult: Kind = {
  name: 'Bazel result',
  family: 'key',
  newContent,
  writes: {
    UpdateActionResult: {
      async send(via, write) {
        const actionResult = await uploadOutput(via, write);
        await via.rpc(ActionCache).updateActionResult({ ...actionOf(write.name), actionResult });
      },
    },
    'PUT /{instance...}/ac/{hash}': {
      send: async (via, write) =>
        via.send(`PUT ${resultPath(write.name)}`, toBinary(ActionResultSchema, await uploadOutput(via, write))),
    },
  },
  reads: {
    async GetActionResult(via, name) {
      const { outputFiles } = await via.rpc(ActionCache).getActionResult(actionOf(name));
      const digests = [outputFiles[0]!.digest!];
      const [response] = (await via.rpc(ContentAddressableStorage).batchReadBlobs({ digests })).responses;
      if (response!.status?.code) throw new CairnError('not_found', response!.status.message);
      return { content: Buffer.from(response!.data) };
    },
    async GET(via, name) {
      const { outputFiles } = fromBinary(ActionResultSchema, await via.download(resultPath(name)));
      return { content: await via.download(`/cas/${outputFiles[0]!.digest!.hash}`) };
    },
  },
  removals: {
    async DeleteCacheKey(via, name) {
      const { instanceName, actionDigest } = actionOf(name);
      const key = { namespace: `bazel/${instanceName}`, key: actionDigest.hash, anySpelling: true };
      if (!(await via.rpc(RetentionService).deleteCacheKey(key)).deleted)
        throw new CairnError('not_found', 'no key was deleted');
    },
  },
};

export const values: readonly Kind[] = [
  value('http', 'PUT /cache/{namespace}/{key...}', (namespace, key) => `/cache/${namespace}/${key}`),
  value('turbo', 'PUT /v8/artifacts/{hash}', (namespace, key) => `/v8/artifacts/${key}?slug=${namespace}`, tierWrites),
  value('nx', 'PUT /nx/{namespace...}/v1/cache/{hash}', (namespace, key) => `/nx/${namespace}/v1/cache/${key}`),
  bazelResult,
];

export const blob: Kind = {
  name: 'blob',
  family: 'blob',
  nameOf: (_, bytes) => blake3Of(bytes),
  newContent,
  writes: {
    PUT: { send: (via, { name, content }) => via.send(`PUT /blobs/${name}`, bytesOf(content)) },
    'resumable PUT': {
      send: (via, { name, content }) =>
        via.send(`PUT /blobs/${name}`, bytesOf(content), { 'cairn-resume-offset': '0' }),
    },
    POST: { send: (via, { content }) => via.send('POST /blobs', bytesOf(content)) },
    'put as an edit': {
      reusesBytes: true,
      send: (via, { content, base }) => via.client.put(bytesOf(content), { like: base && blake3Of(bytesOf(base)) }),
    },
  },
  reads: {
    GET: async (via, name) => ({ content: await via.download(`/blobs/${name}`) }),
    bytes: async (via, name) => ({ content: Buffer.from(await via.client.bytes(name)) }),
    link: async (via, name) => ({ content: await via.download(await via.link({ blob: name })) }),
  },
  removals: {},
};
