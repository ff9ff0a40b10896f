// The client for the settings of namespaces, and for signed links.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { isHashText } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { NamespaceSettings, QuotaEvictions } from '../../base/names/namespace.js';
import { refuseRestrictions } from '../../base/restrictions.js';
import { AccessService, type NamespaceSettings as SettingsMessage } from '../../gen/cairn/v1/access_service_pb.js';
import { type DigestInput, digestArgument, type HashInput, hashArgument, wrongType } from '../arguments.js';
import { called } from '../transport/called.js';
import type { CallOptions } from '../transport/read-options.js';

export type { NamespaceSettings };

export interface NamespaceInfo extends NamespaceSettings {
  /** The logical bytes of its files, trees, pins, streams and git-lfs objects. Only with a quota, and if the caller reads all of it. */
  readonly namedBytes?: number;
  /** The same for its cache keys. A cache counts their stored bytes. */
  readonly cacheBytes?: number;
  /** Absent if the responding server has deleted no key for the quota. */
  readonly evicted?: QuotaEvictions;
}

/** What a link reads, or the one blob that it uploads. A link stays on the version that it was made for. */
export type LinkTarget =
  | { readonly blob: HashInput }
  /** A file's id or name. */
  | { readonly file: string; readonly version?: number | undefined }
  /** A tree's digest, or a name such as `docs` or `docs@3`. */
  | { readonly tree: HashInput }
  | { readonly upload: DigestInput };

export interface Link {
  /** A secret: anyone with it can use the link. */
  readonly url: string;
  /** In Unix milliseconds. Earlier than requested if the caller's credentials expire earlier. */
  readonly expiresAt: number;
}

export class AccessClient {
  readonly #service: Client<typeof AccessService>;
  readonly #serverUrl: string;

  constructor(transport: Transport, serverUrl: string) {
    this.#service = createClient(AccessService, transport);
    this.#serverUrl = serverUrl.replace(/\/?$/, '/');
  }

  /** Changes the settings that are given; an empty text, false and 0 turn one off. Needs an admin. */
  async setNamespace(changes: NamespaceSettings, { signal, ...others }: CallOptions = {}): Promise<NamespaceSettings> {
    const { namespace, fallback, isWriteOnce, isPublic, quotaBytes, logsWrites } = changes;
    for (const given of [changes, others])
      refuseRestrictions('namespace', given, { isWriteOnce, isPublic, quotaBytes });
    const request = {
      namespace,
      ...(fallback !== undefined && { fallback }),
      ...(isWriteOnce !== undefined && { writeOnce: isWriteOnce }),
      ...(isPublic !== undefined && { isPublic }),
      ...(logsWrites !== undefined && { logsWrites }),
      ...(quotaBytes !== undefined && { quotaBytes: BigInt(quotaBytes) }),
    };
    const { settings } = await called(this.#service.setNamespace(request, signal && { signal }));
    if (logsWrites && !settings!.logsWrites) {
      throw new CairnError('unimplemented', 'this server is too old to log writes', { reason: 'old_server' });
    }
    return fromSettingsMessage(settings!);
  }

  /** The namespaces that have settings and concern the caller, by name. */
  async namespaces({ signal }: CallOptions = {}): Promise<NamespaceInfo[]> {
    const { namespaces } = await called(this.#service.listNamespaces({}, signal && { signal }));
    return namespaces.map(({ settings, namedBytes, cacheBytes, evictedKeyCount, evictedAgeSeconds }) => ({
      ...fromSettingsMessage(settings!),
      ...(namedBytes !== undefined && { namedBytes: Number(namedBytes), cacheBytes: Number(cacheBytes) }),
      ...(evictedKeyCount > 0n && {
        evicted: { keys: Number(evictedKeyCount), ageSeconds: Number(evictedAgeSeconds) },
      }),
    }));
  }

  /** Signs a link that works without credentials for `seconds` (an hour by default), and no longer than the caller's credentials. */
  async createLink(target: LinkTarget, seconds?: number, { signal, ...others }: CallOptions = {}): Promise<Link> {
    const lifetime = seconds === undefined ? protocolLimits.linkSeconds : seconds;
    if (!Number.isFinite(Number(lifetime))) throw wrongType('seconds', 'a number', seconds);
    const request = { target: targetMessage(target), expiresIn: BigInt(Math.ceil(lifetime)) };
    // A digest already identifies one version, as in the results of `sync` and `find`.
    const version =
      request.target.case === 'treeName' ? /@(\d+)$/.exec(request.target.value)?.[1] : Object(target).version;
    const kind = 'tree' in target ? 'link' : 'upload' in target ? 'uploadLink' : 'contentLink';
    for (const given of [target, others]) refuseRestrictions(kind, given, { seconds, version });
    const { path, expiresAtMs } = await called(this.#service.createLink(request, signal && { signal }));
    return { url: this.#serverUrl + path, expiresAt: Number(expiresAtMs) };
  }
}

function targetMessage(target: LinkTarget) {
  if (!['blob', 'file', 'tree', 'upload'].some((kind) => kind in Object(target)))
    throw wrongType('target', 'one of { blob }, { file }, { tree } and { upload }', target);
  if ('blob' in target) return { case: 'blob', value: hashArgument(target.blob, 'blob') } as const;
  if ('file' in target)
    return { case: 'file', value: { name: target.file, version: BigInt(target.version ?? 0) } } as const;
  if ('upload' in target) {
    const { hash, size } = digestArgument(target.upload, 'upload');
    return { case: 'upload', value: { hash, sizeBytes: BigInt(size) } } as const;
  }
  const { tree } = target;
  return typeof tree === 'string' && !isHashText(tree)
    ? ({ case: 'treeName', value: tree } as const)
    : ({ case: 'tree', value: hashArgument(tree, 'tree') } as const);
}

export function fromSettingsMessage(message: SettingsMessage): NamespaceSettings {
  const { namespace, fallback, writeOnce, isPublic, quotaBytes, logsWrites } = message;
  return {
    namespace,
    isWriteOnce: writeOnce,
    isPublic,
    fallback: fallback || undefined,
    quotaBytes: Number(quotaBytes) || undefined,
    ...(logsWrites && { logsWrites }),
  };
}
