// cairn.v1.AccessService: the settings of namespaces, and signed links.

import type { ServiceImpl } from '@connectrpc/connect';
import { formatHash, hashHex, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { covers, isWithin, type NamespaceSettings } from '../../../base/names/namespace.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { TreeReader } from '../../../format/tree/tree-reader.js';
import type { AccessService, CreateLinkRequest } from '../../../gen/cairn/v1/access_service_pb.js';
import type { FileService } from '../../../names/file/file-service.js';
import type { KeyUsage } from '../../../names/namespace/key-quotas.js';
import type { NameQuotas } from '../../../names/namespace/name-quotas.js';
import type { NamespaceCatalog } from '../../../names/namespace/namespace-catalog.js';
import type { TreeNames } from '../../../names/tree/tree-names.js';
import { parseTreeReference } from '../../../names/tree/tree-reference.js';
import type { Authorizer } from '../../auth/authorizer.js';
import { authorizeFile } from '../../auth/file-access.js';
import { namespacesOf, ownRights } from '../../auth/grants.js';
import { linkNameOf } from '../../auth/link-name.js';
import { type Links, type LinkTarget, permissionOfLink } from '../../auth/links.js';
import { authorize, authorizeName, type Principal } from '../../auth/principal.js';
import { callNodes } from '../../trees/tree-nodes.js';
import { principalOf } from '../call/call-state.js';

export interface AccessServiceDeps {
  readonly catalog: Pick<NamespaceCatalog, 'all' | 'change'>;
  readonly nameQuotas: Pick<NameQuotas, 'bytesOf'>;
  /** See `KeyQuotas.usage`. */
  keyUsage(): Promise<ReadonlyMap<string, KeyUsage> | undefined>;
  readonly authorizer: Pick<Authorizer, 'isOpen'>;
  readonly isAudited?: boolean;
  readonly links: Pick<Links, 'sign'>;
  readonly store: BlobStore;
  readonly files: Pick<FileService, 'info' | 'findByName'>;
  readonly treeNames: Pick<TreeNames, 'find'>;
}

export function accessService(deps: AccessServiceDeps): ServiceImpl<typeof AccessService> {
  const { catalog, nameQuotas, links } = deps;
  return {
    async setNamespace({ namespace, fallback, writeOnce, isPublic, quotaBytes, logsWrites }) {
      if (deps.authorizer.isOpen()) {
        throw new CairnError('failed_precondition', 'this server allows every request: create an account first');
      }
      if (logsWrites && !deps.isAudited) {
        throw new CairnError('failed_precondition', 'this server has no audit log: start it with --audit-log FILE');
      }
      const quota = quotaBytes === undefined ? undefined : Number(quotaBytes);
      const settings = await catalog.change({
        namespace,
        fallback,
        isWriteOnce: writeOnce,
        isPublic,
        quotaBytes: quota,
        logsWrites,
      });
      return { settings: toSettingsMessage(settings) };
    },
    async listNamespaces(_request, context) {
      const within = namespacesOf(principalOf(context), 'read');
      const own = namespacesOf(ownRights(principalOf(context)), 'read');
      const ofKeys = await deps.keyUsage();
      const namespaces = [];
      for (const settings of catalog.all) {
        const { namespace, quotaBytes } = settings;
        const isReadable = isWithin(within, namespace);
        // The settings of an outer namespace apply to the caller too, but its bytes include those of others.
        if (!isReadable && !own!.some((each) => covers(namespace.replace(/\/\*$/, ''), each))) continue;
        const isCounted = isReadable && quotaBytes !== undefined && !namespace.endsWith('/*');
        const { bytes = 0, evicted } = ofKeys?.get(namespace) ?? {};
        namespaces.push({
          settings: toSettingsMessage(settings),
          ...(isCounted && {
            namedBytes: BigInt(await nameQuotas.bytesOf(namespace)),
            cacheBytes: BigInt(bytes),
            ...(evicted && { evictedKeyCount: BigInt(evicted.keys), evictedAgeSeconds: BigInt(evicted.ageSeconds) }),
          }),
        });
      }
      return { namespaces };
    },
    async createLink({ target: requested, expiresIn }, context) {
      const maker = principalOf(context);
      const { target, name, suffix } = await findTarget(deps, maker, requested, context.signal);
      const { token, expiresAt } = await links.sign(maker, target, Number(expiresIn), name);
      return { path: `links/${token}${suffix}`, expiresAtMs: BigInt(expiresAt) };
    },
  };
}

export function toSettingsMessage({
  namespace,
  fallback,
  isWriteOnce,
  isPublic,
  quotaBytes,
  logsWrites,
}: NamespaceSettings) {
  return {
    namespace,
    fallback: fallback ?? '',
    quotaBytes: BigInt(quotaBytes ?? 0),
    writeOnce: isWriteOnce === true,
    isPublic: isPublic === true,
    logsWrites: logsWrites === true,
  };
}

/** Checks that the target exists and that the maker may use it. `suffix` follows the token in the link. */
async function findTarget(
  { store, files, treeNames }: AccessServiceDeps,
  maker: Principal,
  { case: kind, value }: CreateLinkRequest['target'],
  signal: AbortSignal,
): Promise<{ readonly target: LinkTarget; readonly name?: string; readonly suffix: string }> {
  authorize(maker, permissionOfLink({ kind: kind === 'upload' ? kind : 'blob' }));
  switch (kind) {
    case 'blob': {
      const hash = toHash(value);
      const [stat] = await store.stat([hash]);
      if (stat === undefined) throw new CairnError('not_found', `there is no blob ${formatHash(hash)}`);
      const hex = hashHex(hash);
      return { target: { kind, hash: hex, urlName: hex }, suffix: `/${hex}` };
    }
    case 'file': {
      const fileId = await findFile(files, maker, value.name);
      const { name, version } = await files.info(fileId, { version: Number(value.version) || undefined });
      const urlName = linkNameOf({ fileId, name });
      return { target: { kind, fileId, version, urlName }, name, suffix: `/${encodeURIComponent(urlName)}` };
    }
    case 'tree':
      await TreeReader.open(callNodes(store, signal), toHash(value));
      return { target: { kind, hash: hashHex(toHash(value)) }, suffix: '/' };
    case 'treeName': {
      const { name } = parseTreeReference(value);
      authorizeName(maker, 'read', name);
      const { tree, version } = await treeNames.find(value);
      return { target: { kind: 'tree', hash: hashHex(tree), name, version }, name, suffix: '/' };
    }
    case 'upload':
      if (value.sizeBytes > protocolLimits.blobBytesMax) {
        throw new CairnError('too_large', `a blob must not exceed ${protocolLimits.blobBytesMax} bytes`);
      }
      return { target: { kind, hash: hashHex(toHash(value.hash)), size: Number(value.sizeBytes) }, suffix: '' };
    case undefined:
      throw new CairnError('invalid_argument', 'a link needs a blob, a file, a tree or an upload');
  }
}

async function findFile(files: AccessServiceDeps['files'], maker: Principal, nameOrId: string): Promise<string> {
  if (/^f_[0-9a-f]{16}$/.test(nameOrId)) {
    await authorizeFile(files, maker, 'read', nameOrId);
    return nameOrId;
  }
  authorizeName(maker, 'read', nameOrId);
  const found = await files.findByName(nameOrId);
  if (found === undefined) throw new CairnError('not_found', `file ${JSON.stringify(nameOrId)} not found`);
  return found.fileId;
}
