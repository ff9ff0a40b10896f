// Executes one peer's LMOF requests. A session keeps the peer's credentials, and disconnects if they are revoked.

import type { Duplex } from 'node:stream';
import type { Clock } from '../../base/clock.js';
import { formatTime } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { resolveRange } from '../../base/range.js';
import type { Cluster } from '../../cluster/cluster.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { UploadOptions } from '../../names/file/pending-version.js';
import type { Authorizer } from '../auth/authorizer.js';
import type { Connection } from '../auth/connection.js';
import { authorizeFile, openFileAs } from '../auth/file-access.js';
import { namespacesOf } from '../auth/grants.js';
import { anonymousPrincipal, authorizeName, forRequest, isAnonymous, type Permission } from '../auth/principal.js';
import type { CallWatch } from '../auth/revocation-watch.js';
import { writerOf } from '../auth/writers.js';
import { chunkData, listedFileData, pageOf, storedFileData } from '../http/v1/file-shapes.js';
import type { LmofSession } from './lmof-connection.js';
import type { AnyRequest, AnyResponse, AuthRequest, Replica, Requests, Responses } from './lmof-messages.js';
import type { Action } from './message-types.js';

export interface LmofSessionDeps {
  readonly files: NamedFiles;
  readonly cluster: Cluster;
  readonly authorizer: Authorizer;
  readonly clock: Clock;
}

export const lmofPermissions: Readonly<Record<Action, Permission>> = {
  UPLOAD: 'write:name',
  DOWNLOAD: 'read:name',
  DELETE: 'delete:name',
  LIST: 'read:name',
  HEARTBEAT: 'public',
  AUTH: 'public',
};

export function lmofSession(deps: LmofSessionDeps, connection: Connection, socket: Duplex): LmofSession {
  const { files, cluster, authorizer, clock } = deps;
  /** The credentials of the last successful AUTH, as an HTTP `Authorization` value. */
  let authorization: string | undefined;
  /** As of the last request that was admitted. */
  let caller = anonymousPrincipal;
  /** Watches the connection between requests. Each request has its own watch, and may outlast its token. */
  let idleWatch: CallWatch | undefined;
  let idleNeed: Permission = 'public';
  let requestsCount = 0;
  const disconnect = () => void socket.destroy();
  const watchIfIdle = () => {
    idleWatch?.stop();
    if (requestsCount > 0 || socket.destroyed) return;
    idleWatch = authorizer.watch(caller.call?.admitted ?? caller, idleNeed, disconnect, { isEndless: true });
  };
  const admit = async (need: Permission, presented = authorization) => {
    const principal = await authorizer.admit({ ...connection, authorization: presented }, need);
    if (need === 'public') return principal;
    caller = forRequest(principal, need);
    idleNeed = isAnonymous(principal) ? need : 'account';
    watchIfIdle();
    return caller;
  };
  socket.once('close', watchIfIdle);

  const actions: { [A in Action]: (request: Requests[A], signal: AbortSignal) => Promise<Responses[A]> } = {
    async UPLOAD({ file_name, file_size, isSizeExact, content_type, if_exists, content }, signal) {
      authorizeName(caller, 'write', file_name);
      const stored = await files.upload(file_name, content, {
        ifExists: ifExistsOf(if_exists),
        contentType: content_type,
        writer: writerOf(caller),
        expectedSize: isSizeExact ? file_size : undefined,
        signal,
        when: undefined,
        expectedSha256: undefined,
        copiesMin: undefined,
        idempotencyKey: undefined,
        skipsIfEqualAfter: undefined,
        s3Headers: undefined,
      } satisfies Required<UploadOptions>);
      const replicasOf = await findReplicas(cluster);
      const chunks = stored.chunks.map((chunk) => ({ ...chunkData(chunk), replicas: replicasOf(chunk.digest.hash) }));
      return { ...storedFileData(stored), chunks };
    },
    async DOWNLOAD({ file_id, offset = 0, length, version }, signal) {
      const { info, bytes } = await openFileAs(files, caller, file_id, { version });
      if (offset > info.size) {
        throw new CairnError('out_of_range', `offset ${offset} is beyond the file's size of ${info.size} bytes`);
      }
      const range = resolveRange(info.size, offset, Math.min(length ?? info.size, info.size - offset));
      return {
        file_id: info.fileId,
        file_name: info.name,
        file_size: info.size,
        offset,
        length: range.end - range.start,
        content: bytes(range, { signal }),
      };
    },
    async DELETE({ file_id }) {
      await files.delete(file_id, { when: await authorizeFile(files, caller, 'delete', file_id) });
      return {};
    },
    async LIST({ page, page_size: pageSize, prefix }) {
      const found = await files.list({ page, pageSize, prefix, within: namespacesOf(caller, 'read') });
      return { ...pageOf(found), files: found.items.map(listedFileData) };
    },
    async HEARTBEAT({ node_id }) {
      if (node_id !== undefined) {
        await admit('node');
        await knownNode(cluster, node_id);
      }
      return { timestamp: formatTime(clock.now()) };
    },
    async AUTH(credentials) {
      const presented = authorizationOf(credentials);
      const { name, roles } = await admit('account', presented);
      authorization = presented;
      return { user: name, roles };
    },
  };

  return {
    get caller() {
      return caller;
    },
    isAnonymous: () => authorization === undefined && caller.name === '' && !authorizer.isOpen(),
    async admit(action) {
      const need = lmofPermissions[action];
      const watch = authorizer.watch(await admit(need), need, disconnect);
      if (need === 'public') return watch;
      requestsCount++;
      watchIfIdle();
      return {
        confirm: watch.confirm,
        stop() {
          watch.stop();
          requestsCount--;
          watchIfIdle();
        },
      };
    },
    async perform({ action, request }: AnyRequest, signal) {
      const perform = actions[action] as (request: unknown, signal: AbortSignal) => Promise<unknown>;
      return { action, response: await perform(request, signal) } as AnyResponse;
    },
  };
}

function ifExistsOf(text: string | undefined): 'version' | 'fail' {
  if (text === undefined || text === 'version' || text === 'fail') return text ?? 'version';
  throw new CairnError(
    'invalid_argument',
    `if_exists must be "version" or "fail", got ${JSON.stringify(text).slice(0, 64)}`,
    {
      subject: { kind: 'parameter', id: 'if_exists' },
    },
  );
}

async function findReplicas(cluster: Cluster): Promise<(blob: BlobHash) => readonly Replica[]> {
  const addresses = new Map((await cluster.info()).nodes.map(({ nodeId, address }) => [nodeId, address]));
  return (blob) =>
    cluster.replicasOf(blob).map((nodeId, i) => ({
      node_id: nodeId,
      address: addresses.get(nodeId) ?? '',
      role: i === 0 ? 'primary' : 'secondary',
    }));
}

async function knownNode(cluster: Cluster, nodeId: string): Promise<void> {
  const { nodes } = await cluster.info();
  if (nodes.some((node) => node.nodeId === nodeId)) return;
  throw new CairnError('not_found', `node ${JSON.stringify(nodeId).slice(0, 64)} not found`, {
    subject: { kind: 'node', id: nodeId },
  });
}

function authorizationOf({ token, username, password }: AuthRequest): string {
  if (token !== undefined) return `Bearer ${token}`;
  if (username === undefined || password === undefined) {
    throw new CairnError('invalid_argument', 'AUTH requires a token, or a username and a password');
  }
  return `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`;
}
