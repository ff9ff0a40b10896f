// The client for the settings of namespaces, and for signed links.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { isHashText } from '../../base/digest.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { checkKeepRule, effectiveRule, type KeepRule, withAllClauses } from '../../base/names/keep-rule.js';
import type { NamespaceSettings, PrunePreview, QuotaEvictions } from '../../base/names/namespace.js';
import { AccessService, type NamespaceSettings as SettingsMessage } from '../../gen/cairn/v1/access_service_pb.js';
import {
  checkOptionNames,
  type DigestInput,
  digestArgument,
  type HashInput,
  hashArgument,
  refuseOtherOptions,
  stringArgument,
  wrongArgument,
  wrongType,
} from '../arguments.js';
import { checkClauseNames } from '../prune-rule.js';
import { called } from '../transport/called.js';
import type { CallOptions } from '../transport/read-options.js';
import { requireCurrentServer } from './require-current-server.js';

export type { NamespaceSettings };

export interface NamespaceInfo extends NamespaceSettings {
  /** The logical bytes of its files, trees, pins, streams and git-lfs objects. Only with a quota, and if the caller reads all of it. */
  readonly namedBytes?: number;
  /** The same for its cache keys. A cache counts their stored bytes. */
  readonly cacheBytes?: number;
  /** Absent if the responding server has deleted no key for the quota. */
  readonly evicted?: QuotaEvictions;
}

interface StableLink {
  /**
   * The same call returns the same URL throughout each period of this length, and browsers may cache the content until the link
   * ends. The lifetime counts from the start of the period, and is two periods by default.
   */
  readonly stableSeconds?: number | undefined;
}

interface FileLink extends StableLink {
  /** A file's id or name. */
  readonly file: string;
  readonly version?: number | undefined;
  /** Serves the stored content type for display. Scripts do not run. */
  readonly inline?: boolean | undefined;
  /** Serves the stored content type as a download under this name. */
  readonly downloadAs?: string | undefined;
}

interface TreeFileLink extends StableLink {
  /** The path of the one file that the link reads. */
  readonly treeFile: string;
  /** Such as `docs` or `docs@3`. */
  readonly treeName: string;
  /** Serves the file for display. Scripts do not run. */
  readonly inline?: boolean | undefined;
}

interface FileUploadLink {
  /** The name of the one file that the link stores. */
  readonly uploadFile: string;
  /** The largest size of the file. */
  readonly bytesMax: number;
  /** The type that the upload must have. By default, the uploader chooses. */
  readonly contentType?: string | undefined;
  /** Lets the link add versions. By default, it works only while no file has the name. */
  readonly overwrite?: boolean | undefined;
}

/** What a link reads, or the one blob or file that it uploads. A link stays on the version that it was made for. */
export type LinkTarget =
  | ({ readonly blob: HashInput } & StableLink)
  | FileLink
  /** A tree's digest, or a name such as `docs` or `docs@3`. */
  | ({ readonly tree: HashInput } & StableLink)
  | TreeFileLink
  | { readonly upload: DigestInput }
  | FileUploadLink;

export interface Link {
  /** A secret: anyone with it can use the link. */
  readonly url: string;
  /** In Unix milliseconds. Earlier than requested if the caller's credentials expire earlier. */
  readonly expiresAt: number;
}

export class AccessClient {
  readonly #service: Client<typeof AccessService>;
  readonly #serverUrl: string;

  constructor(
    private readonly transport: Transport,
    serverUrl: string,
  ) {
    this.#service = createClient(AccessService, transport);
    this.#serverUrl = serverUrl.replace(/\/?$/, '/');
  }

  /** Changes the settings that are given; an empty text, false and 0 turn one off. Needs an admin. */
  async setNamespace(changes: NamespaceSettings, { signal, ...others }: CallOptions = {}): Promise<NamespaceSettings> {
    const { namespace, fallback, isWriteOnce, isPublic, quotaBytes, logsWrites, maxAgeSeconds, keep, ...unknown } =
      changes;
    refuseOtherOptions({ ...unknown, ...others });
    const request = {
      namespace,
      ...(fallback !== undefined && { fallback }),
      ...(isWriteOnce !== undefined && { writeOnce: isWriteOnce }),
      ...(isPublic !== undefined && { isPublic }),
      ...(logsWrites !== undefined && { logsWrites }),
      ...(maxAgeSeconds !== undefined && { maxAgeSeconds }),
      ...(quotaBytes !== undefined && { quotaBytes: BigInt(quotaBytes) }),
      ...keepField(keep),
    };
    if (keep !== undefined || logsWrites || maxAgeSeconds) await requireCurrentServer(this.transport, signal);
    const { settings } = await called(this.#service.setNamespace(request, signal && { signal }));
    return fromSettingsMessage(settings!);
  }

  /** Counts the versions that keep rules would remove after `setNamespace` with these changes. Needs an admin. */
  async previewNamespace(
    { namespace, keep, isWriteOnce }: NamespaceSettings,
    { signal }: CallOptions = {},
  ): Promise<PrunePreview> {
    const request = { namespace, ...keepField(keep), ...(isWriteOnce !== undefined && { writeOnce: isWriteOnce }) };
    if (keep !== undefined) await requireCurrentServer(this.transport, signal);
    const found = await called(this.#service.previewNamespace(request, signal && { signal }));
    const laterVersions = Number(found.laterVersionCount ?? 0);
    return {
      names: Number(found.nameCount),
      versions: Number(found.versionCount),
      bytes: Number(found.sizeBytes),
      ...(laterVersions > 0 && { laterVersions }),
    };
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
    const { inline, downloadAs, stableSeconds = 0 }: Partial<FileLink> = Object(target);
    if (!Number.isSafeInteger(stableSeconds) || stableSeconds < 0)
      throw wrongArgument('stableSeconds', 'must be a whole number');
    const lifetime = seconds === undefined ? 2 * stableSeconds || protocolLimits.linkSeconds : seconds;
    if (!Number.isFinite(Number(lifetime))) throw wrongType('seconds', 'a number', seconds);
    const request = { target: targetMessage(target), expiresIn: BigInt(Math.ceil(lifetime)), stableSeconds };
    refuseOtherOptions(others, 'the options of a link belong in its target, the first argument');
    if (inline || downloadAs || stableSeconds || 'treeFile' in target || 'uploadFile' in target)
      await requireCurrentServer(this.transport, signal);
    const { path, expiresAtMs } = await called(this.#service.createLink(request, signal && { signal }));
    return { url: this.#serverUrl + path, expiresAt: Number(expiresAtMs) };
  }
}

function keepField(keep: KeepRule | undefined) {
  if (keep === undefined) return undefined;
  if (typeof keep !== 'object' || keep === null) throw wrongType('keep', 'a rule such as { last: 3 }', keep);
  checkClauseNames(keep);
  if (Object.keys(keep).length > 0) checkKeepRule(keep);
  if (Object.values(keep).some((count) => count >= 2 ** 32))
    throw wrongArgument('keep', 'has a number that is too large');
  return { keep: withAllClauses(keep) };
}

function targetMessage(target: LinkTarget) {
  if (!['blob', 'file', 'tree', 'treeFile', 'upload', 'uploadFile'].some((kind) => kind in Object(target)))
    throw wrongType(
      'target',
      'one of { blob }, { file }, { tree }, { treeFile }, { upload } and { uploadFile }',
      target,
    );
  if ('uploadFile' in target) {
    checkOptionNames(target, { uploadFile: true, bytesMax: true, contentType: true, overwrite: true });
    const { uploadFile, bytesMax, contentType = '', overwrite = false } = target;
    if (!Number.isSafeInteger(bytesMax) || bytesMax < 0)
      throw wrongArgument('bytesMax', 'must be a whole number of bytes');
    if (typeof overwrite !== 'boolean') throw wrongType('overwrite', 'a boolean', overwrite);
    const name = stringArgument(uploadFile, 'uploadFile');
    return { case: 'uploadFile', value: { name, bytesMax: BigInt(bytesMax), contentType, overwrite } } as const;
  }
  if ('treeFile' in target) {
    checkOptionNames(target, { treeFile: true, treeName: true, inline: true, stableSeconds: true });
    const [treeName, path] = [stringArgument(target.treeName, 'treeName'), stringArgument(target.treeFile, 'treeFile')];
    return { case: 'treeFile', value: { treeName, path, inline: target.inline ?? false } } as const;
  }
  if ('blob' in target) {
    checkOptionNames(target, { blob: true, stableSeconds: true });
    return { case: 'blob', value: hashArgument(target.blob, 'blob') } as const;
  }
  if ('file' in target) {
    checkOptionNames(target, { file: true, version: true, inline: true, downloadAs: true, stableSeconds: true });
    const { file: name, version, inline = false, downloadAs = '' } = target;
    return { case: 'file', value: { name, version: BigInt(version ?? 0), inline, downloadAs } } as const;
  }
  if ('upload' in target) {
    checkOptionNames(target, { upload: true });
    const { hash, size } = digestArgument(target.upload, 'upload');
    return { case: 'upload', value: { hash, sizeBytes: BigInt(size) } } as const;
  }
  checkOptionNames(target, { tree: true, stableSeconds: true });
  const { tree } = target;
  return typeof tree === 'string' && !isHashText(tree)
    ? ({ case: 'treeName', value: tree } as const)
    : ({ case: 'tree', value: hashArgument(tree, 'tree') } as const);
}

export function fromSettingsMessage(message: SettingsMessage): NamespaceSettings {
  const { namespace, fallback, writeOnce, isPublic, quotaBytes, logsWrites, maxAgeSeconds, keep } = message;
  return {
    namespace,
    isWriteOnce: writeOnce,
    isPublic,
    fallback: fallback || undefined,
    quotaBytes: Number(quotaBytes) || undefined,
    ...(logsWrites && { logsWrites }),
    ...(maxAgeSeconds > 0 && { maxAgeSeconds }),
    ...(keep && { keep: effectiveRule(keep) }),
  };
}
