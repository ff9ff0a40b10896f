// cairn.v1.AccessService: the settings of namespaces, and signed links.

import type { ServiceImpl } from '@connectrpc/connect';
import { formatHash, hashHex, toHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { withAllClauses } from '../../../base/names/keep-rule.js';
import { covers, isWithin, type NamespaceSettings, quotasOf } from '../../../base/names/namespace.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import { resolvePath } from '../../../format/tree/resolve-path.js';
import { TreeReader } from '../../../format/tree/tree-reader.js';
import type { AccessService, CreateLinkRequest } from '../../../gen/cairn/v1/access_service_pb.js';
import { checkContentType, checkFileName, mediaTypeOf } from '../../../names/file/file-name.js';
import type { NamedFiles } from '../../../names/file/named-files.js';
import type { KeyUsage } from '../../../names/namespace/key-quotas.js';
import type { NameQuotas } from '../../../names/namespace/name-quotas.js';
import type { NamespaceCatalog } from '../../../names/namespace/namespace-catalog.js';
import type { VersionPruner } from '../../../names/namespace/version-pruner.js';
import type { TreeNames } from '../../../names/tree/tree-names.js';
import { parseTreeReference } from '../../../names/tree/tree-reference.js';
import type { Authorizer } from '../../auth/authorizer.js';
import { authorizeFile } from '../../auth/file-access.js';
import { namespacesOf, ownRights } from '../../auth/grants.js';
import { checkDownloadName, linkNameOf } from '../../auth/link-name.js';
import { type Links, type LinkTarget, permissionOfLink, treeStampOf } from '../../auth/links.js';
import { authorize, authorizeName, type Principal } from '../../auth/principal.js';
import { callNodes } from '../../trees/tree-nodes.js';
import { principalOf } from '../call/call-state.js';

export interface AccessServiceDeps {
  readonly catalog: Pick<NamespaceCatalog, 'all' | 'change'>;
  readonly pruner: Pick<VersionPruner, 'preview'>;
  readonly nameQuotas: Pick<NameQuotas, 'bytesOf'>;
  /** See `KeyQuotas.usage`. */
  keyUsage(): Promise<ReadonlyMap<string, KeyUsage> | undefined>;
  readonly authorizer: Pick<Authorizer, 'isOpen'>;
  readonly isAudited?: boolean;
  readonly links: Pick<Links, 'sign'>;
  readonly store: BlobStore;
  readonly files: Pick<NamedFiles, 'info' | 'findByName'>;
  readonly treeNames: Pick<TreeNames, 'find'>;
}

export function accessService(deps: AccessServiceDeps): ServiceImpl<typeof AccessService> {
  const { catalog, nameQuotas, links } = deps;
  return {
    async setNamespace({ namespace, fallback, writeOnce, isPublic, quotaBytes, logsWrites, maxAgeSeconds, keep }) {
      const needsAccounts =
        !keep ||
        [fallback, writeOnce, isPublic, quotaBytes, logsWrites, maxAgeSeconds].some((each) => each !== undefined);
      if (needsAccounts && deps.authorizer.isOpen()) {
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
        maxAgeSeconds,
        keep,
      });
      return { settings: toSettingsMessage(settings) };
    },
    async previewNamespace({ namespace, keep, writeOnce }, { signal }) {
      const { names, versions, bytes, laterVersions } = await deps.pruner.preview(
        { namespace, keep, isWriteOnce: writeOnce },
        signal,
      );
      return {
        nameCount: BigInt(names),
        versionCount: BigInt(versions),
        sizeBytes: BigInt(bytes),
        laterVersionCount: BigInt(laterVersions),
      };
    },
    async listNamespaces(_request, context) {
      const within = namespacesOf(principalOf(context), 'read');
      const own = namespacesOf(ownRights(principalOf(context)), 'read');
      const ofKeys = await deps.keyUsage();
      const namespaces = [];
      for (const settings of withOwnQuotas(catalog.all, own)) {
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
          }),
          ...(isReadable &&
            quotaBytes !== undefined &&
            evicted && { evictedKeyCount: BigInt(evicted.keys), evictedAgeSeconds: BigInt(evicted.ageSeconds) }),
        });
      }
      return { namespaces };
    },
    async createLink({ target: requested, expiresIn, stableSeconds }, context) {
      const maker = principalOf(context);
      const { target, name, suffix } = await findTarget(deps, maker, requested, context.signal);
      const { token, expiresAt } = await links.sign(maker, target, Number(expiresIn), name, stableSeconds);
      const path = `links/${target.kind === 'uploadFile' ? 'upload/' : ''}${token}${suffix}`;
      return { path, expiresAtMs: BigInt(expiresAt), hasAppliedOptions: true };
    },
  };
}

/** Gives each of the caller's namespaces the quota that it has from a `*`, so that the caller sees its usage. */
function withOwnQuotas(all: readonly NamespaceSettings[], own: readonly string[] = []): NamespaceSettings[] {
  const byName = new Map(all.map((settings) => [settings.namespace, settings]));
  for (const name of own) {
    const quota = quotasOf(all, name).find(({ namespace }) => namespace === name);
    if (quota !== undefined) byName.set(name, { ...byName.get(name), ...quota });
  }
  return [...byName.values()].sort((a, b) => (a.namespace < b.namespace ? -1 : 1));
}

export function toSettingsMessage({
  namespace,
  fallback,
  isWriteOnce,
  isPublic,
  quotaBytes,
  logsWrites,
  maxAgeSeconds = 0,
  keep,
}: NamespaceSettings) {
  return {
    namespace,
    fallback: fallback ?? '',
    quotaBytes: BigInt(quotaBytes ?? 0),
    writeOnce: isWriteOnce === true,
    isPublic: isPublic === true,
    logsWrites: logsWrites === true,
    maxAgeSeconds,
    ...(keep && { keep: withAllClauses(keep) }),
  };
}

/** Checks that the target exists and that the maker may use it. `suffix` follows the token in the link. */
async function findTarget(
  { store, files, treeNames }: AccessServiceDeps,
  maker: Principal,
  { case: kind, value }: CreateLinkRequest['target'],
  signal: AbortSignal,
): Promise<{ readonly target: LinkTarget; readonly name?: string; readonly suffix: string }> {
  if (kind === 'upload' || kind === 'uploadFile') authorize(maker, permissionOfLink({ kind }));
  else authorize(maker, kind === 'blob' || kind === 'tree' ? 'read:blob' : 'read:name');
  switch (kind) {
    case 'blob': {
      const hash = toHash(value);
      const [stat] = await store.stat([hash]);
      if (stat === undefined) throw new CairnError('not_found', `there is no blob ${formatHash(hash)}`);
      const hex = hashHex(hash);
      return { target: { kind, hash: hex, urlName: hex }, suffix: `/${hex}` };
    }
    case 'file': {
      const { inline, downloadAs } = value;
      if (inline && downloadAs) throw new CairnError('invalid_argument', 'a link is inline or a download, not both');
      if (downloadAs) checkDownloadName(downloadAs);
      const fileId = await findFile(files, maker, value.name);
      const { name, version } = await files.info(fileId, { version: Number(value.version) || undefined });
      const urlName = linkNameOf({ fileId, name: downloadAs || name });
      const target = {
        kind,
        fileId,
        version,
        urlName,
        inline: inline || undefined,
        downloadAs: downloadAs || undefined,
      };
      return { target, name, suffix: `/${encodeURIComponent(urlName)}` };
    }
    case 'tree':
      await TreeReader.open(callNodes(store, signal), toHash(value));
      return { target: { kind, hash: hashHex(toHash(value)) }, suffix: '/' };
    case 'treeName': {
      const { name, tree, version } = await findTree(treeNames, maker, value);
      return { target: { kind: 'tree', hash: hashHex(tree), name, version }, name, suffix: '/' };
    }
    case 'treeFile': {
      const { name, tree, version } = await findTree(treeNames, maker, value.treeName);
      const names = value.path.split('/');
      const file = await resolvePath(await TreeReader.open(callNodes(store, signal), tree, name), names);
      if (file?.kind !== 'file')
        throw new CairnError('not_found', `the tree has no file ${JSON.stringify(value.path)}`);
      const [hash, fileName] = [hashHex(file.digest.hash), names.at(-1)!];
      const urlName = linkNameOf({ fileId: hash, name: fileName });
      const inline = value.inline || undefined;
      return {
        target: { kind: 'blob', hash, urlName, fileName, inline, name, version, treeStamp: treeStampOf(tree) },
        name,
        suffix: `/${encodeURIComponent(urlName)}`,
      };
    }
    case 'upload':
      if (value.sizeBytes > protocolLimits.blobBytesMax) {
        throw new CairnError('too_large', `a blob must not exceed ${protocolLimits.blobBytesMax} bytes`);
      }
      return { target: { kind, hash: hashHex(toHash(value.hash)), size: Number(value.sizeBytes) }, suffix: '' };
    case 'uploadFile': {
      const { name, overwrite } = value;
      const [bytesMax, contentType] = [Number(value.bytesMax), value.contentType || undefined];
      checkFileName(name);
      // Applications build the name from their users' input, and no archive or checkout could hold such a file.
      if (/(^|\/)\.{0,2}(\/|$)/.test(name)) {
        throw new CairnError('invalid_argument', `${JSON.stringify(name)} has an empty, "." or ".." segment`);
      }
      checkContentType(contentType);
      if (contentType !== undefined && mediaTypeOf(contentType) === undefined) {
        throw new CairnError('invalid_argument', 'content_type must be one type without a wildcard, such as image/png');
      }
      if (!Number.isSafeInteger(bytesMax)) throw new CairnError('invalid_argument', 'bytes_max is too large');
      authorizeName(maker, 'write', name);
      return { target: { kind, name, bytesMax, contentType, overwrite }, name, suffix: '' };
    }
    case undefined:
      throw new CairnError('invalid_argument', 'a link needs a blob, a file, a tree or an upload');
  }
}

async function findTree(treeNames: AccessServiceDeps['treeNames'], maker: Principal, reference: string) {
  const { name } = parseTreeReference(reference);
  authorizeName(maker, 'read', name);
  const { tree, version } = await treeNames.find(reference);
  return { name, tree, version };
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
