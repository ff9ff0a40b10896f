// The client for TierService, which a tier uses to call its upstream.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import type { Durability } from '../../base/blob-store.js';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { KeyRecord } from '../../base/key-record-store.js';
import type { LfsReaders } from '../../base/lfs-access.js';
import type { NamespaceSettings } from '../../base/namespace.js';
import { type ReadKeysResponse, TierService, type WriteKeysResponse } from '../../gen/cairn/v1/tier_service_pb.js';
import { called } from '../transport/called.js';
import { codeOfName } from '../transport/error-codes.js';
import { fromSettingsMessage } from './access-client.js';
import { type GrantInfo, withGrants } from './account-client.js';

/** See `GetUpstreamInfoResponse`. */
export interface UpstreamInfo {
  readonly clusterId: string;
  readonly hasAccounts: boolean;
  readonly credentialsVersion: string;
  readonly operations: readonly string[];
  readonly gateways: readonly string[];
  readonly leaseSeconds: number;
  readonly durability: Durability;
  readonly isCutOff: boolean;
  readonly hasPublicNamespaces: boolean;
}

/** See `GetCallerResponse`. */
export interface UpstreamCaller {
  readonly account: string;
  readonly roles: readonly string[];
  readonly operations: readonly string[];
  readonly grants?: readonly GrantInfo[];
  readonly settings?: readonly NamespaceSettings[];
  /** Undefined for a password. */
  readonly session: { readonly kind: 'login' | 'token'; readonly id: string } | undefined;
  /** In Unix milliseconds. */
  readonly expiresAt: number | undefined;
}

/** What the upstream has under a key. */
export interface UpstreamRecord {
  readonly key: BlobHash;
  readonly value: Uint8Array | undefined;
  /** Set for the alias of a git-lfs object. */
  readonly readers?: LfsReaders | undefined;
}

export class TierClient {
  readonly #service: Client<typeof TierService>;

  /** The caller closes the connection. */
  constructor(transport: Transport) {
    this.#service = createClient(TierService, transport);
  }

  async tierIds(): Promise<string[]> {
    return (await called(this.#service.listTiers({}))).tierIds;
  }

  async info(): Promise<UpstreamInfo> {
    const { $typeName, $unknown, isDurable, ...info } = await called(this.#service.getUpstreamInfo({}));
    return { ...info, durability: isDurable ? 'disk' : 'memory' };
  }

  /** Returns, and does not throw, the server's refusal of these credentials. */
  async caller(authorization: string): Promise<UpstreamCaller | CairnError> {
    const found = await called(this.#service.getCaller({ authorization }));
    if (found.refusalCode !== '') return new CairnError(codeOfName(found.refusalCode), found.refusalMessage);
    const { account, roles, operations, sessionKind: kind, sessionId: id } = found;
    const session = kind === 'login' || kind === 'token' ? ({ kind, id } as const) : undefined;
    return {
      account,
      roles,
      operations,
      session,
      expiresAt: Number(found.expiresAtMs) || undefined,
      ...withGrants(found.grants),
      ...(found.settings.length > 0 && { settings: found.settings.map(fromSettingsMessage) }),
    };
  }

  /** Takes at most `keyRecordsInResponseCountMax` keys. A record whose blob is missing counts as absent. */
  async readKeys(keys: readonly BlobHash[]): Promise<{ records: UpstreamRecord[]; isCutOff: boolean }> {
    const response = await called(this.#service.readKeys({ keys: [...keys] }));
    return { records: keys.map((key, index) => recordAt(response, key, index)), isCutOff: response.isCutOff };
  }

  /** Takes at most `keyRecordsInResponseCountMax` records. Returns what the server now has under each key. */
  async writeKeys(keyRecords: readonly KeyRecord[], uploader = ''): Promise<UpstreamRecord[]> {
    const records = keyRecords.map(({ key, bytes }) => ({ key, value: bytes }));
    const response = await called(this.#service.writeKeys({ records, uploader }));
    return keyRecords.map(({ key }, index) => recordAt(response, key, index));
  }
}

function recordAt(
  { values, lfsReaders }: ReadKeysResponse | WriteKeysResponse,
  key: BlobHash,
  index: number,
): UpstreamRecord {
  return { key, value: copyOf(values[index]), readers: lfsReaders.find((each) => each.index === index) };
}

/** A view would keep the whole response in memory. */
function copyOf(value: Uint8Array | undefined): Uint8Array | undefined {
  return value?.length ? new Uint8Array(value) : undefined;
}
