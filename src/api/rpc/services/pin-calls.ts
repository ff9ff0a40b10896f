// The methods of cairn.v1.RetentionService for pins.

import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import { type BlobHash, formatHash, hashLength, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { holdBlob } from '../../../base/store/readable-blobs.js';
import { loadManifestNode } from '../../../format/chunk/manifest-reader.js';
import { TreeReader } from '../../../format/tree/tree-reader.js';
import {
  type AddPinRequest,
  type ListPinsRequest,
  PinnedKind as MessageKind,
  type RetentionService,
} from '../../../gen/cairn/v1/retention_service_pb.js';
import { refuseMissingChunks } from '../../../names/file/missing-chunks.js';
import { checkStatedSizes } from '../../../names/file/stored-manifest.js';
import type { Pin } from '../../../names/pin/pin-rows.js';
import { type PinnedKind, pinnedKind } from '../../../names/pin/pinned-kind.js';
import { noPin, type Pins } from '../../../names/pin/pins.js';
import { namespacesOf } from '../../auth/grants.js';
import { authorizeName } from '../../auth/principal.js';
import { refuseIncomplete, type TreeCheckDeps } from '../../trees/refuse-incomplete.js';
import { callNodes } from '../../trees/tree-nodes.js';
import { principalOf } from '../call/call-state.js';
import { shortPageCount } from '../call/page-count.js';
import { decodePageToken, encodePageToken } from '../call/page-token.js';

interface Deps extends TreeCheckDeps {
  readonly pins: Pins;
}

const kinds: Readonly<Record<PinnedKind, MessageKind>> = {
  blob: MessageKind.BLOB,
  tree: MessageKind.TREE,
  file: MessageKind.FILE,
};

export function pinCalls(deps: Deps): Pick<ServiceImpl<typeof RetentionService>, 'addPin' | 'listPins' | 'removePins'> {
  return {
    addPin: async (request, context) => ({ pin: message(await addPin(deps, request, context)) }),
    listPins: (request, context) => listPins(deps.pins, request, namespacesOf(principalOf(context), 'read')),
    async removePins({ name, hash }, context) {
      authorizeName(principalOf(context), 'delete', name);
      await deps.pins.remove(name, hash.length === 0 ? undefined : toHash(hash));
      return {};
    },
  };
}

async function addPin(deps: Deps, { name, hash }: AddPinRequest, context: HandlerContext): Promise<Pin> {
  authorizeName(principalOf(context), 'write', name);
  const { signal } = context;
  const blob = toHash(hash);
  const verify = async () => {
    // This also checks that the blob still exists.
    const kind = await pinnedKind(deps.store, blob);
    const found = await holdBlob(deps.store, blob);
    if (found === undefined) throw deletedConcurrently(blob);
    if (kind === 'tree') await refuseIncomplete(deps, blob, signal);
    if (kind !== 'file') return;
    await refuseMissingChunks(deps.store, { root: blob }, signal);
    // The quota counts the size that the manifest states.
    await checkStatedSizes(deps.store, blob, signal);
  };
  const kind = await pinnedKind(deps.store, blob);
  return deps.pins.add({ name, blob, kind, bytes: await pinnedBytes(deps, kind, blob, signal) }, verify);
}

async function pinnedBytes({ store }: Deps, kind: PinnedKind, blob: BlobHash, signal: AbortSignal): Promise<number> {
  if (kind === 'tree') return (await TreeReader.open(callNodes(store, signal), blob)).fileBytes;
  if (kind === 'blob') return (await store.stat([blob]))[0]?.size ?? 0;
  const { bytes } = await loadManifestNode(store, blob).catch((error: unknown) => {
    throw error instanceof CairnError && error.reason === 'content_lost' ? deletedConcurrently(blob) : error;
  });
  return bytes;
}

function deletedConcurrently(blob: BlobHash): CairnError {
  return new CairnError('not_found', `${formatHash(blob)} was deleted concurrently`);
}

async function listPins(pins: Pins, { name: of, pageSize, pageToken }: ListPinsRequest, within: string[] | undefined) {
  const list = `cairn.v1.RetentionService/ListPins/${of}`;
  const name = of === '' ? undefined : of;
  const limit = shortPageCount(pageSize);
  // Fetch one extra entry to detect whether another page follows.
  const after = pageToken === '' ? undefined : positionOf(decodePageToken(list, pageToken));
  const [found, total] = await Promise.all([
    pins.list({ name, after, limit: limit + 1, within }),
    pins.count(name, { within }),
  ]);
  if (name !== undefined && total === 0) throw noPin(name);
  const page = found.slice(0, limit);
  const last = page.at(-1);
  return {
    pins: page.map(message),
    nextPageToken: last !== undefined && found.length > limit ? encodePageToken(list, tokenOf(last)) : '',
    totalCount: BigInt(total),
  };
}

function tokenOf({ name, blob }: Pin): Uint8Array {
  return Buffer.concat([blob, Buffer.from(name)]);
}

function positionOf(token: Uint8Array): Pick<Pin, 'name' | 'blob'> {
  return { blob: toHash(token.slice(0, hashLength)), name: Buffer.from(token.slice(hashLength)).toString() };
}

function message({ name, blob, kind, addedAt }: Pin) {
  return { name, hash: blob, kind: kinds[kind], addedAtMs: BigInt(addedAt) };
}
