// The routes of the build tools' cache values, and of blobs.

import { CairnError } from '../../../src/base/errors.js';
import { RetentionService } from '../../../src/gen/cairn/v1/retention_service_pb.js';
import { blake3Of } from '../interfaces.js';
import type { Connection } from './connection.js';
import { bytesOf, contentOf } from './contents.js';
import type { Kind } from './kind.js';

const newContent: Kind['newContent'] = (contents, base) =>
  contentOf({ content: contents.bytes(base && bytesOf(base)) });

export const deleteKey = (gateway: string) => async (via: Connection, name: string) => {
  const [namespace, key] = name.split('/') as [string, string];
  const { deleted } = await via.rpc(RetentionService).deleteCacheKey({ namespace: `${gateway}/${namespace}`, key });
  if (!deleted) throw new CairnError('not_found', 'no key was deleted');
};

function value(gateway: string, pathOf: (namespace: string, key: string) => string): Kind {
  const path = (name: string) => pathOf(...(name.split('/') as [string, string]));
  return {
    name: `${gateway} value`,
    family: 'key',
    isWriteOnce: gateway === 'nx',
    newContent,
    writes: { PUT: { send: (via, { name, content }) => via.send(`PUT ${path(name)}`, bytesOf(content)) } },
    reads: { GET: async (via, name) => ({ content: await via.download(path(name)) }) },
    removals: {
      DeleteCacheKey: deleteKey(gateway),
      ...(gateway === 'http' && { DELETE: (via, name) => via.send(`DELETE ${path(name)}`) }),
    },
  };
}

export const values: readonly Kind[] = [
  value('http', (namespace, key) => `/cache/${namespace}/${key}`),
  value('turbo', (namespace, key) => `/v8/artifacts/${key}?slug=${namespace}`),
  value('nx', (namespace, key) => `/nx/${namespace}/v1/cache/${key}`),
];

export const blob: Kind = {
  name: 'blob',
  family: 'blob',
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
