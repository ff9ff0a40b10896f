// The calls that the workload draws. Each says which rights it needs, what its success does, and why a server may refuse it.

import type { ErrorCode } from '../../../src/base/errors.js';
import { FileService } from '../../../src/gen/cairn/v1/file_service_pb.js';
import { TreeService } from '../../../src/gen/cairn/v1/tree_service_pb.js';
import { s3Ok } from '../../support/access/s3-refusal.js';
import type { Right } from './caller.js';
import type { Connection } from './connection.js';
import { bytesOf, type Content, contentOf, type Files, includes } from './contents.js';
import { pathLists, restoreEntry, selected } from './directories.js';
import { file, putOnePart } from './files.js';
import { lfsObject } from './items.js';
import type { Kind, WriteRoute } from './kind.js';
import {
  changed,
  mapVersions,
  namedBytes,
  type Slot,
  type State,
  surelyExists,
  surplusOf,
  underKeepRule,
  type Version,
  type Versions,
  versionsIn,
  withoutGrace,
} from './state.js';
import { appended, hasEnded } from './streams.js';
import { bazelResult } from './values.js';
import { namespaces, type World } from './world.js';

export interface Call<Result = unknown> {
  readonly title: string;
  /** The names that it reads or changes. */
  readonly slots: readonly Slot[];
  readonly needs: readonly Right[];
  /** The content that the caller has, or whose digest it has. */
  readonly has?: Content | undefined;
  /** What it asks of a quota. */
  readonly adds?: { readonly namespace: string; readonly bytes: number };
  /** It first asks whether the blob exists, and then needs only the right to read. */
  readonly negotiates?: boolean;
  /** It uses damaged bytes, so it may fail in any way. */
  readonly meetsDamage?: boolean;
  send(via: Connection): Promise<Result>;
  /** The states to which its success can lead. None if it must not succeed, or not with this result. */
  effects(state: State, result: Result | undefined): State[];
  /** The codes with which the server may refuse it, apart from rights and space. */
  refusals(state: State): ErrorCode[];
  /** It may also fail with these, if another call runs at the same time. */
  readonly raceRefusals?: readonly ErrorCode[];
  /** The states that it can leave behind if it fails after the server has admitted it. */
  remains?(state: State): State[];
}

/** Routes differ in the code for a failed condition. */
const conditionCodes: ErrorCode[] = ['already_exists', 'failed_precondition'];

const missing = (state: State, slot: Slot): ErrorCode[] => (surelyExists(versionsIn(state, slot)) ? [] : ['not_found']);

const isWriteOnce = (world: World, { kind, namespace }: Slot) =>
  kind.isWriteOnce === true || world.settingsOf(namespace).isWriteOnce;

function rightsToRemove(world: World, { namespace }: Slot): Right[] {
  return [[world.settingsOf(namespace).isWriteOnce ? 'admin' : 'delete', namespace]];
}

/** The states after a write. Routes differ in whether equal content adds a version. */
function afterWrite(world: World, state: State, slot: Slot, version: Version, startsGrace = false): State[] {
  const [versions, settings] = [versionsIn(state, slot), world.settingsOf(slot.namespace)];
  const latest = versions.at(-1);
  const isEqual = latest?.content.fingerprint === version.content.fingerprint;
  // A key with a damaged value misses, so a write may replace it.
  const mayMiss = slot.kind.family === 'key' && versions[0]?.mayBeDamaged === true;
  if (slot.kind.family !== 'item' && isWriteOnce(world, slot) && surelyExists(versions) && !mayMiss)
    return isEqual ? [state] : [];
  if (slot.kind.family !== 'versions') return [changed(state, slot, [version])];
  const added = underKeepRule([...versions, version], settings, startsGrace);
  if (!isEqual) return [changed(state, slot, added)];
  // For keep rules, a complete version stays complete if an incomplete sync repeats its tree.
  const isIncomplete = latest.isIncomplete && version.isIncomplete;
  const kept = underKeepRule(versions.with(-1, { ...latest, isIncomplete }), settings);
  return [kept, added].map((each) => changed(state, slot, each));
}

function writeOnceRefusals(world: World, state: State, slot: Slot): ErrorCode[] {
  const replaces = slot.kind.family !== 'item' && versionsIn(state, slot).length > 0;
  return replaces && isWriteOnce(world, slot) ? conditionCodes : [];
}

/** No name has it. */
const foreignVersion: Version = { content: contentOf({}), listed: { number: 9999, digest: '1'.repeat(64) } };

/** Without `given`, it draws a content. A blob or an item goes to the slot of its digest, and is often an edit of that of `near`. */
export function write(world: World, near: Slot, given?: Content): Call {
  const { random } = world;
  const { kind } = near;
  const base = world.versions(near).at(-1);
  const content = given ?? kind.newContent(world.contents, base?.content, random);
  const slot = kind.nameOf ? world.slot(kind, kind.nameOf(near.namespace, bytesOf(content))) : near;
  const routes = Object.entries(kind.writes).filter(([, { bytesMax = content.size }]) => content.size <= bytesMax);
  const [routeName, route] = random.pick(routes);
  const condition = route.conditions && random.chance(0.35) ? random.pick(route.conditions) : undefined;
  const expected =
    condition === 'ifLatest' && base !== undefined
      ? random.pick([base, foreignVersion, random.pick(world.versions(slot))])
      : undefined;
  const ifNew = condition === 'ifNew';
  const meetsDamage = route.reusesBytes === true && world.hasDamage(content);
  const version = { content, isIncomplete: route.marks?.isIncomplete, mayBeDamaged: meetsDamage };
  world.secrets.add(content);
  return {
    title: `write ${content.fingerprint} (${content.size}) to the ${kind.name} ${slot.name} by ${routeName}${ifNew ? ' if new' : ''}${expected ? ` if at ${expected.listed!.number}` : ''}`,
    slots: [slot],
    needs: [[['key', 'blob'].includes(kind.family) ? 'cache' : 'write', slot.namespace]],
    has: content,
    adds: { namespace: slot.namespace, bytes: content.size },
    negotiates: kind.family === 'blob' && route.reusesBytes === true,
    meetsDamage,
    send: (via) =>
      route.send(via, { name: slot.name, content, base: base?.content, ifNew, ifLatest: expected?.listed }),
    effects(state) {
      const latest = versionsIn(state, slot).at(-1)?.content.fingerprint;
      if (ifNew && latest !== undefined) return [];
      if (expected && latest !== expected.content.fingerprint) return [];
      return afterWrite(world, state, slot, version, route.marks?.isRestored);
    },
    refusals(state) {
      const latest = versionsIn(state, slot).at(-1);
      const fails = ifNew ? latest !== undefined : expected && latest?.listed !== expected.listed;
      // S3 has its own code for a condition on a missing name.
      if (fails && latest === undefined && routeName.startsWith('S3 ')) return ['not_found'];
      return fails ? conditionCodes : writeOnceRefusals(world, state, slot);
    },
    ...(kind.family === 'stream' && appending(world, slot, bytesOf(content), route)),
  };
}

/** How a write to a stream differs from the others. Write-once does not apply to it. */
function appending(world: World, slot: Slot, record: Buffer, { publishes }: WriteRoute) {
  const after = (state: State, bytes: Buffer, ends: boolean): State[] => {
    const [before] = versionsIn(state, slot);
    if (before !== undefined && hasEnded(before.content)) return [];
    const content = appended(before?.content, bytes, ends);
    world.secrets.add(content);
    return [changed(state, slot, [{ ...before, content }])];
  };
  return {
    effects: (state) => after(state, record, publishes === 'and ends'),
    refusals: (state) => (versionsIn(state, slot).some(({ content }) => hasEnded(content)) ? conditionCodes : []),
    raceRefusals: publishes ? ['conflict', 'not_found', 'failed_precondition'] : [],
    remains: (state) => [
      ...(publishes ? after(state, Buffer.alloc(0), false) : []),
      ...(publishes === 'and ends' ? after(state, record, false) : []),
    ],
  } satisfies Partial<Call>;
}

/** The name of a blob or an item tells its digest. */
const namedContent = (world: World, slot: Slot) => (slot.kind.nameOf ? world.versions(slot)[0]?.content : undefined);

/** A caller without a role may miss an output that is also a git-lfs object. */
function hasLfsOutput(world: World, slot: Slot): boolean {
  const [version] = slot.kind === bazelResult ? world.versions(slot) : [];
  const objectIn = (namespace: string) =>
    world.slot(lfsObject, lfsObject.nameOf!(namespace, bytesOf(version!.content)));
  return version !== undefined && namespaces.some((namespace) => world.state.has(objectIn(namespace)));
}

export function read(world: World, slot: Slot): Call<Files> {
  const [routeName, route] = world.random.pick(Object.entries(slot.kind.reads));
  const latest = world.versions(slot).at(-1);
  return {
    title: `read the ${slot.kind.name} ${slot.name} by ${routeName}`,
    slots: [slot],
    needs: [['read', slot.namespace]],
    has: namedContent(world, slot),
    meetsDamage: latest?.mayBeDamaged === true,
    send: (via) => route(via, slot.name),
    effects: (state, files) =>
      files && contentOf(files).fingerprint === versionsIn(state, slot).at(-1)?.content.fingerprint ? [state] : [],
    refusals: (state) => [
      ...(hasLfsOutput(world, slot) ? (['not_found'] as const) : missing(state, slot)),
      // Only an account can sign a link.
      ...(routeName === 'link' ? (['unauthenticated'] as const) : []),
    ],
  };
}

/** Restores a cache entry with any list of paths. A hit must have all that this list selects from the saved directory. */
export function restorePaths(world: World, slot: Slot): Call<Awaited<ReturnType<typeof restoreEntry>>> {
  // A `*` also accepts an entry whose paths a shell has expanded from it, and the restore cannot tell those from others.
  const [paths, selects] = world.random.pick(pathLists.filter(([list]) => !`${list}`.includes('*')));
  return {
    title: `restore ${paths} from the entry ${slot.name}`,
    slots: [slot],
    needs: [['read', slot.namespace]],
    meetsDamage: world.versions(slot).some(({ mayBeDamaged }) => mayBeDamaged),
    send: (via) => restoreEntry(via, slot.name, paths),
    effects(state, restored) {
      const versions = versionsIn(state, slot);
      const saved = versions[0]?.content.saved;
      if (!restored?.isExact)
        return saved?.paths === paths && surelyExists(versions) && !versions[0]!.mayBeDamaged ? [] : [state];
      const wanted = Object.entries(selected(saved?.directory ?? {}, selects));
      return saved && wanted.every(([path, bytes]) => restored.files[path]?.equals(bytes)) ? [state] : [];
    },
    refusals: (state) => (versionsIn(state, slot)[0]?.content.saved?.paths === paths ? [] : ['invalid_argument']),
  };
}

export function remove(world: World, slot: Slot, routes = slot.kind.removals): Call {
  const [routeName, route] = world.random.pick(Object.entries(routes));
  return {
    title: `remove the ${slot.kind.name} ${slot.name} by ${routeName}`,
    slots: [slot],
    needs: rightsToRemove(world, slot),
    has: namedContent(world, slot),
    send: (via) => route(via, slot.name),
    effects: (state) => [changed(state, slot, [])],
    refusals: (state) => missing(state, slot),
  };
}

/** `versions` are those of the file that the name has just lost. */
export function restoreDeleted(slot: Slot, versions: Versions): Call {
  return {
    title: `restore the deleted file ${slot.name}`,
    slots: [slot],
    needs: [
      ['read', slot.namespace],
      ['write', slot.namespace],
    ],
    adds: { namespace: slot.namespace, bytes: namedBytes(new Map([[slot, versions]]), slot.namespace) },
    send: (via) => via.send('POST /api/v1/deleted-files/restore', { file_name: slot.name }),
    effects: (state) => [changed(state, slot, versions)],
    refusals: () => [],
  };
}

export function removeFileVersion(world: World, slot: Slot): Call {
  const { number } = world.random.pick(world.versions(slot)).listed!;
  return {
    title: `remove version ${number} of the file ${slot.name}`,
    slots: [slot],
    needs: rightsToRemove(world, slot),
    send: (via) => s3Ok(via.s3Writer.get(slot.name, { method: 'DELETE', query: { versionId: `${number}` } })),
    effects(state) {
      const left = versionsIn(state, slot).filter(({ listed }) => listed?.number !== number);
      return [changed(state, slot, underKeepRule(withoutGrace(left), world.settingsOf(slot.namespace)))];
    },
    refusals: () => [],
  };
}

export function removeById(world: World, slot: Slot): Call {
  const { fileId } = world.versions(slot).at(-1)!.listed!;
  return remove(world, slot, {
    'DELETE of its id': (via) => via.send(`DELETE /api/v1/files/${fileId}`),
    'LMOF DELETE': (via) => via.lmof('DELETE', { file_id: fileId }),
  });
}

/** A key does not protect its blobs. A file or a tree does, but the model does not know which blobs those have. */
export function removeBlob(world: World, slot: Slot): Call {
  const bytes = bytesOf(world.versions(slot)[0]!.content);
  return {
    title: `remove the blob ${slot.name}`,
    slots: [slot],
    needs: [['admin', '']],
    has: world.versions(slot)[0]!.content,
    send: (via) => via.send(`DELETE /blobs/${slot.name}`),
    effects: (state) => [
      mapVersions(changed(state, slot, []), (version, { kind }) =>
        kind.family === 'key' && includes(version.content, bytes) ? { ...version, mayVanish: true } : version,
      ),
    ],
    // Every server has the empty blob, and stores nothing for it.
    refusals: () => ['failed_precondition', ...(bytes.length === 0 ? (['not_found'] as const) : [])],
  };
}

export function prune(world: World, slot: Slot): Call {
  const last = world.random.between(1, 3);
  const latest = world.versions(slot).at(-1)!.listed!;
  return {
    title: `prune the ${slot.kind.name} ${slot.name} to ${last}`,
    slots: [slot],
    needs: rightsToRemove(world, slot),
    send: (via) => slot.kind.prune!(via, slot.name, latest, last),
    effects(state) {
      const versions = versionsIn(state, slot);
      // A version stays if newer ones have already vanished.
      const gone = surplusOf(
        versions.filter(({ mayVanish }) => !mayVanish),
        last,
      );
      const surplus = surplusOf(versions, last);
      const left = versions.flatMap((each) =>
        gone.includes(each) ? [] : [surplus.includes(each) ? { ...each, mayVanish: true } : each],
      );
      return [changed(state, slot, underKeepRule(withoutGrace(left), world.settingsOf(slot.namespace)))];
    },
    refusals: () => [],
  };
}

/** Removes an earlier version of a tree. */
export function removeVersion(world: World, slot: Slot): Call {
  const version = world.random.pick(world.versions(slot).slice(0, -1));
  const name = `${slot.name}@${version.listed!.number}`;
  return {
    title: `remove the tree ${name}`,
    slots: [slot],
    needs: rightsToRemove(world, slot),
    send: (via) => via.rpc(TreeService).deleteNamedTree({ name }),
    effects(state) {
      const left = withoutGrace(versionsIn(state, slot).filter(({ listed }) => listed !== version.listed));
      return [changed(state, slot, underKeepRule(left, world.settingsOf(slot.namespace)))];
    },
    refusals: () => (version.mayVanish ? ['not_found'] : []),
  };
}

/** The routes that take their content from a stored file, by the labels of the access matrix. */
export const fileRoutes = {
  copy: 'CopyFile',
  addStored: 'POST /api/v1/files/stored',
  s3Copy: 'S3 CopyObject',
  s3PartCopy: 'S3 UploadPartCopy',
  rename: 'RenameFile',
  renameById: 'POST /api/v1/files/{file_id}/rename',
  moveFolder: 'POST /api/v1/folders/move',
} as const;

/** Copies a version of a file. A copy to its own name is a restore. */
export function copy(world: World, from: Slot, to: Slot): Call {
  const { content, listed, mayVanish, mayBeDamaged } = world.random.pick(world.versions(from));
  const { fileId, number, digest } = listed!;
  const source = `files/${from.name}?versionId=${number}`;
  const routes: Record<string, Call['send']> = {
    [fileRoutes.s3Copy]: (via) => s3Ok(via.s3Writer.copy(to.name, source)),
    [fileRoutes.copy]: (via) =>
      via.rpc(FileService).copyFile({ name: from.name, version: BigInt(number), newName: to.name }),
    ...(from === to
      ? { POST: (via) => via.send(`POST /api/v1/files/${fileId}/versions/${number}/restore`) }
      : {
          [fileRoutes.s3PartCopy]: (via) => putOnePart(via, to.name, { headers: { 'x-amz-copy-source': source } }),
          'files.copy': async (via) => (await via.files()).copy(from.name, to.name, { version: number }),
          [fileRoutes.addStored]: (via) => via.send(fileRoutes.addStored, { file_name: to.name, manifest: digest }),
        }),
  };
  const [routeName, send] = world.random.pick(Object.entries(routes));
  const readsSource = routeName !== 'POST' && routeName !== fileRoutes.addStored;
  return {
    title: `copy version ${number} of the file ${from.name} to ${to.name} by ${routeName}`,
    slots: [from, to],
    needs: [['write', to.namespace], ...(readsSource ? [['read', from.namespace] as const] : [])],
    has: routeName === fileRoutes.addStored ? content : undefined,
    adds: { namespace: to.namespace, bytes: content.size },
    meetsDamage: mayBeDamaged === true,
    send,
    effects: (state) => afterWrite(world, state, to, { content, mayBeDamaged }, from === to),
    refusals: (state) => [
      ...writeOnceRefusals(world, state, to),
      ...(mayVanish
        ? [routeName === fileRoutes.addStored ? ('failed_precondition' as const) : ('not_found' as const)]
        : []),
    ],
  };
}

function moveFiles(world: World, moves: readonly (readonly [Slot, Slot])[], route: string, send: Call['send']): Call {
  const [from, to] = moves[0]!;
  const existing = (state: State) => moves.filter(([source]) => versionsIn(state, source).length > 0);
  const isTaken = (state: State) => existing(state).some(([, target]) => versionsIn(state, target).length > 0);
  return {
    title: `move the files ${moves.map(([source, target]) => `${source.name} to ${target.name}`)} by ${route}`,
    slots: moves.flat(),
    needs: [['read', from.namespace], ...rightsToRemove(world, from), ['write', to.namespace]],
    adds: { namespace: to.namespace, bytes: namedBytes(world.state, from.namespace) },
    send,
    effects(state) {
      if (existing(state).length === 0 || isTaken(state)) return [];
      const after = new Map(state);
      for (const [source, target] of existing(state)) {
        after
          .set(source, [])
          .set(target, underKeepRule(versionsIn(state, source), world.settingsOf(to.namespace), true));
      }
      return [after];
    },
    refusals: (state) => (existing(state).length === 0 ? ['not_found'] : isTaken(state) ? ['already_exists'] : []),
  };
}

export function rename(world: World, from: Slot, to: Slot): Call {
  return moveFiles(world, [[from, to]], fileRoutes.rename, (via) =>
    via.rpc(FileService).renameFile({ name: from.name, newName: to.name }),
  );
}

export function renameById(world: World, from: Slot, to: Slot): Call {
  const { fileId } = world.versions(from).at(-1)!.listed!;
  return moveFiles(world, [[from, to]], fileRoutes.renameById, (via) =>
    via.send(`POST /api/v1/files/${fileId}/rename`, { file_name: to.name }),
  );
}

/** The few names that a kind has in a namespace. */
export function slotsIn(world: World, kind: Kind, namespace: string): Slot[] {
  return (kind === file ? ['a', 'b'] : ['a']).map((name) => world.slot(kind, `${namespace}/${name}`));
}

export function moveFolder(world: World, from: string): Call {
  const to = world.random.pick(namespaces.filter((other) => other !== from));
  const targets = slotsIn(world, file, to);
  const moves = slotsIn(world, file, from).map((source, at) => [source, targets[at]!] as const);
  return moveFiles(world, moves, fileRoutes.moveFolder, (via) =>
    via.send(fileRoutes.moveFolder, { from: `${from}/`, to: `${to}/` }),
  );
}
