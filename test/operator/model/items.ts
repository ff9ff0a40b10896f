// The routes of pins and of git-lfs objects. The name of each is its namespace and the digest of its content.

import { hash } from 'node:crypto';
import { CairnError } from '../../../src/base/errors.js';
import { RetentionService } from '../../../src/gen/cairn/v1/retention_service_pb.js';
import { blake3Of } from '../interfaces.js';
import { bytesOf } from './contents.js';
import type { Kind } from './kind.js';

const hexOf = (name: string) => name.slice(-64);
/** The pins of a namespace share one name. */
const pinOf = (name: string) => ({ name: `${name.split('/')[0]}/a`, hash: Buffer.from(hexOf(name), 'hex') });

export const pin: Kind = {
  name: 'pin',
  family: 'item',
  nameOf: (namespace, bytes) => `${namespace}/${hexOf(blake3Of(bytes))}`,
  newContent: (contents, base) => contents.plain(base),
  writes: {
    AddPin: {
      async send(via, { name, content }) {
        await via.send('POST /blobs', bytesOf(content));
        await via.rpc(RetentionService).addPin(pinOf(name));
      },
    },
  },
  reads: {
    async ListPins(via, name) {
      const wanted = pinOf(name);
      const { pins } = await via.rpc(RetentionService).listPins({ name: wanted.name, pageSize: 100 });
      if (!pins.some((each) => wanted.hash.equals(each.hash))) throw new CairnError('not_found', 'no such pin');
      return { content: await via.download(`/blobs/blake3:${hexOf(name)}`) };
    },
  },
  removals: { RemovePins: (via, name) => via.rpc(RetentionService).removePins(pinOf(name)) },
};

const objectPath = (name: string) => `/lfs/${name.replace('/', '/objects/')}`;

export const lfsObject: Kind = {
  name: 'git-lfs object',
  family: 'item',
  nameOf: (namespace, bytes) => `${namespace}/${hash('sha256', bytes)}`,
  newContent: (contents, base) => contents.plain(base),
  writes: {
    'PUT /lfs/{repository...}/objects/{oid}': {
      send: (via, { name, content }) => via.send(`PUT ${objectPath(name)}`, bytesOf(content)),
    },
  },
  reads: { GET: async (via, name) => ({ content: await via.download(objectPath(name)) }) },
  removals: { DELETE: (via, name) => via.send(`DELETE ${objectPath(name)}`) },
};
