// The methods of the TypeScript library, and the commands with logic of their own, that read or delete a name, or only check
// one. name-writers.ts has those that store content.

import { mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import type { DataOperation } from '../../../src/api/auth/grants.js';
import { errorCode } from '../../../src/base/errors.js';
import type { CairnClient } from '../../../src/client/cairn-client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { command } from './name-writers.js';
import {
  aDeletedFile,
  aFile,
  aFolder,
  anEvent,
  anUpload,
  aPin,
  aStream,
  aTree,
  aValue,
  content,
  type NamedOperation,
  nothing,
  seesEvents,
  textOf,
  turboKey,
  turboPath,
} from './named-operations.js';
import type { TeamCaller } from './teams.js';

type Create = NamedOperation['create'];
type Service = 'files' | 'namedTrees' | 'streams' | 'retention' | 'access' | 'events';
type Clients = { readonly [Name in Service]: Awaited<ReturnType<CairnClient[Name]>> } & {
  readonly client: CairnClient;
};

/** The objects of the library that reach names, by the prefix of their rows. */
export async function clientsOf({ client }: TeamCaller): Promise<Clients> {
  return {
    client,
    files: await client.files(),
    namedTrees: await client.namedTrees(),
    streams: await client.streams(),
    retention: await client.retention(),
    access: await client.access(),
    events: await client.events(),
  };
}

type Call = (clients: Clients & { readonly caller: TeamCaller }, name: string, id: string) => Promise<unknown>;

/** A call that resolves to false has found nothing. */
function row(rule: string, operation: DataOperation, create: Create, call: Call): NamedOperation {
  const attempt: NamedOperation['attempt'] = async (caller, name, id) =>
    call({ caller, ...(await clientsOf(caller)) }, name, id).then(
      (result) => result !== false,
      (error) => (['permission_denied', 'not_found'].includes(errorCode(error)) ? false : Promise.reject(error)),
    );
  return { rule, operation, create, attempt };
}

const has = async (responses: Parameters<typeof textOf>[0], text: string) => (await textOf(responses)).includes(text);

const anOwnPin: Create = async ({ client }, name) => {
  await (await client.retention()).pin(name, (await client.put(name)).digest);
  return '';
};
const aQuota: Create = async ({ client }, namespace) => {
  await (await client.access()).setNamespace({ namespace, quotaBytes: 1 });
  return '';
};

/** `directory` takes the local files. */
export function libraryOperations(directory: string): NamedOperation[] {
  const local = () => mkdtemp(join(directory, 'local-'));
  const aSavedEntry: Create = async (root, name) => {
    const cwd = await local();
    await root.client.checkout(await aTree(root, name).then(() => name), cwd, { cache: false });
    await root.client.saveCache(`${name}/key`, ['a.txt'], { cwd });
    return '';
  };
  return [
    row('files.download', 'read', aFile, ({ files }, name) => files.download(name)),
    row('files.downloadStream', 'read', aFile, async ({ files }, _, id) => buffer(await files.downloadStream(id))),
    row('files.downloadAll', 'read', aFile, ({ files }, name) => textOf(files.downloadAll(name))),
    row('files.downloadBatch', 'read', aFile, async ({ files }, _, id) => {
      for await (const each of files.downloadBatch([id]))
        return !each.error && `${await buffer(each.content)}` === content;
      return false;
    }),
    row('files.info', 'read', aFile, ({ files }, _, id) => files.info(id)),
    row('files.infoByName', 'read', aFile, ({ files }, name) => files.infoByName(name)),
    row('files.find', 'read', aFile, ({ files }, name, id) => has(files.find(name), id)),
    row('files.list', 'read', aFile, ({ files }, prefix, id) => has(files.list({ prefix }), id)),
    row('files.listPages', 'read', aFile, ({ files }, prefix, id) => has(files.listPages({ prefix }), id)),
    row('files.folder', 'read', aFolder, ({ files }, name, id) => has(files.folder({ prefix: `${name}/` }), id)),
    row('files.versions', 'read', aFile, ({ files }, _, id) => files.versions(id)),
    row('files.digest', 'read', aFile, ({ files }, _, id) => files.digest(id)),
    row('files.digests', 'read', aFile, ({ files }, _, id) =>
      has(files.digests([{ file_id: id, version: 1 }]), 'blake3:'),
    ),
    row('files.listUploadSessions', 'read', anUpload, async ({ files }, name) => {
      return (await files.listUploadSessions({ name })).length > 0;
    }),
    row('files.abortUploadSession', 'write', anUpload, ({ files }, _, id) => files.abortUploadSession(id)),
    row('files.checkQuota', 'write', nothing, ({ files }, name) => files.checkQuota(name, 1)),
    row('files.restore', 'write', aFile, ({ files }, _, id) => files.restore(id, 1)),
    row('files.prune', 'delete', aFile, ({ files }, _, id) => textOf(files.prune(id, { last: 1 }))),
    row('files.deleted', 'read', aDeletedFile, async ({ files }, name) => !(await files.deleted({ name }).next()).done),
    row('files.purgeDeleted', 'delete', aDeletedFile, ({ files }, name) => files.purgeDeleted(name)),
    row('files.delete', 'delete', aFile, ({ files }, _, id) => files.delete(id)),
    row('client.tree', 'read', aTree, async ({ client }, name) => textOf((await client.tree(name)).items())),
    row('client.checkout', 'read', aTree, async ({ client }, name) =>
      client.checkout(name, await local(), { cache: false }),
    ),
    row('client.restoreCache', 'read', aSavedEntry, async ({ client }, name) => {
      return (await client.restoreCache(`${name}/key`, ['a.txt'], { cwd: await local() })) !== undefined;
    }),
    row('namedTrees.find', 'read', aTree, ({ namedTrees }, name) => namedTrees.find(name)),
    row('namedTrees.list', 'read', aTree, ({ namedTrees }, name) => has(namedTrees.list(), `"${name}"`)),
    row('namedTrees.versions', 'read', aTree, ({ namedTrees }, name) => textOf(namedTrees.versions(name))),
    row('namedTrees.checkQuota', 'write', nothing, ({ namedTrees }, name) =>
      namedTrees.checkQuota(name, async () => 1),
    ),
    row('namedTrees.removePath', 'write', aTree, ({ namedTrees }, name) => namedTrees.removePath(name, 'a.txt')),
    row('namedTrees.prune', 'delete', aTree, ({ namedTrees }, name) => textOf(namedTrees.prune(name, { last: 1 }))),
    row('namedTrees.delete', 'delete', aTree, ({ namedTrees }, name) => namedTrees.delete(name)),
    row('streams.follow', 'read', aStream, ({ streams }, name) => textOf(streams.follow(name, { from: 0 }))),
    row('streams.status', 'read', aStream, ({ streams }, name) => streams.status(name)),
    row('streams.list', 'read', aStream, ({ streams }, name) => has(streams.list(), `"${name}"`)),
    row('streams.stop', 'write', aStream, ({ streams }, name) => streams.stop(name)),
    row('streams.remove', 'delete', aStream, ({ streams }, name) => streams.remove(name)),
    row('retention.pins', 'read', aPin, ({ retention }, name) => has(retention.pins(name), `"${name}"`)),
    row('retention.unpin', 'delete', aPin, ({ retention }, name) => retention.unpin(name)),
    row('retention.usage', 'read', aFile, ({ retention }, name) => has(retention.usage(), `"${name}"`)),
    row('retention.namespaces', 'read', aValue(turboPath), ({ retention }, name) =>
      has(retention.namespaces(), `/${name}"`),
    ),
    row('retention.deleteCacheKey', 'delete', aValue(turboPath), ({ retention }, name) =>
      retention.deleteCacheKey(turboKey(name).namespace, turboKey(name).key),
    ),
    row('retention.explainCacheKey', 'read', aValue(turboPath), ({ retention }, name) =>
      retention.explainCacheKey(turboKey(name).namespace, turboKey(name).key),
    ),
    row('retention.explain', 'read', anOwnPin, ({ retention }, name) =>
      has(retention.explain(digestBlob(Buffer.from(name))), name),
    ),
    row('access.namespaces', 'read', aQuota, ({ access }, name) => has(access.namespaces(), `"${name}"`)),
    row('access.createLink', 'read', aFile, ({ access }, _, file) => access.createLink({ file })),
    row('access.createLink', 'write', nothing, ({ access }, name) =>
      access.createLink({ uploadFile: name, bytesMax: 1 }),
    ),
    row('events.watch', 'read', anEvent, ({ events }, _, id) =>
      seesEvents(id, (after, signal) => events.watch({ after, signal })),
    ),
    row('cairn file get -r', 'read', aFolder, async ({ caller }, name) =>
      command({ caller, directory }, 'file', 'get', '-r', name, '-o', await local()),
    ),
  ];
}

/** The methods of an object's class and its base classes. */
export function methodsOf(object: object): string[] {
  const prototype = Object.getPrototypeOf(object);
  if (prototype === Object.prototype) return [];
  return [...Object.getOwnPropertyNames(prototype).filter((name) => name !== 'constructor'), ...methodsOf(prototype)];
}

const under = (prefix: keyof Clients, methods: string) => methods.split(' ').map((method) => `${prefix}.${method}`);

/** The methods without a row. */
export const otherMethods = [
  // These take no name.
  ...under(
    'client',
    'put putFile putSmall putMany compareFile get bytes slice getFile readBatch readHold checkTree isCache',
  ),
  ...under('client', 'missing stat locate list usage delete checkDelete digestOf traffic recommendedConcurrency close'),
  ...under(
    'client',
    'files namedTrees streams events retention access accounts cluster members scrub metadata blocks copies',
  ),
  ...under('files', 'equalsLocal traffic close'),
  ...under('namedTrees', 'requireGuards'),
  ...under('retention', 'holdParts extendLease'),
  // These need an admin.
  ...under('files', 'recoverChunks startRebalance rebalanceStatus'),
  ...under('retention', 'collect cacheKeyTime cacheKeys clearNamespace notes writeNotes'),
  ...under('retention', 'fingerprints changeToken checkMetadata'),
  ...under('access', 'setNamespace previewNamespace'),
  // These are protected.
  ...under('client', 'services serverUrl generated resolve resolveTree statAll'),
  ...under('files', 'uploadSmall checkUpload idOf'),
];
