// The client for TierService, which a tier uses to call its upstream.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { type Client, createClient, type Transport } from '@connectrpc/connect';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { LfsReaders } from '../../base/names/lfs-access.js';
import type { NamespaceSettings } from '../../base/names/namespace.js';
import type { DeleteOptions, Durability, StatOptions } from '../../base/store/blob-store.js';
import type { KeyRecord } from '../../base/store/key-record-store.js';
import { BlobService } from '../../gen/cairn/v1/blob_service_pb.js';
import { ClusterService } from '../../gen/cairn/v1/cluster_service_pb.js';
import {
  type ReadKeysResponse,
  type ReadValueRequestSchema,
  type ReadValueResponse,
  type StoredValue,
  TierService,
  type ValueNameSchema,
  type WriteKeysResponse,
} from '../../gen/cairn/v1/tier_service_pb.js';
import { called, streamed } from '../transport/called.js';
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
  /** Undefined in a contact that 0.3.0 has saved. */
  readonly averageChunkBytes?: number;
  /** In Unix milliseconds. Undefined if the server has reported none. */
  readonly keysRemovedAt?: number | undefined;
}

/** See `GetCallerResponse`. */
export interface UpstreamCaller {
  readonly account: string;
  /** See `Writer`. */
  readonly credential?: string | undefined;
  readonly run?: string | undefined;
  readonly roles: readonly string[];
  readonly operations: readonly string[];
  readonly grants?: readonly GrantInfo[];
  /** See `Principal`. */
  readonly isPublicOnly?: true;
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

export interface FoundRecords {
  readonly records: UpstreamRecord[];
  readonly isCutOff: boolean;
  /** The indexes of the records whose blobs got no lease. */
  readonly unleased: readonly number[];
}

export type ValueRequest = MessageInitShape<typeof ReadValueRequestSchema>;
export type ValueResult = ReadValueResponse;
export type ValueName = MessageInitShape<typeof ValueNameSchema>;
type StoredRecord = Omit<UpstreamRecord, 'key'>;

export class TierClient {
  readonly #service: Client<typeof TierService>;
  readonly #cluster: Client<typeof ClusterService>;
  readonly #blobs: Client<typeof BlobService>;

  /** The caller closes the connection. */
  constructor(transport: Transport) {
    this.#service = createClient(TierService, transport);
    this.#cluster = createClient(ClusterService, transport);
    this.#blobs = createClient(BlobService, transport);
  }

  async tierIds(): Promise<string[]> {
    return (await called(this.#service.listTiers({}))).tierIds;
  }

  /** Empty if the server does not name it. */
  async release(): Promise<string> {
    return (await called(this.#cluster.getTime({}))).release;
  }

  async info(): Promise<UpstreamInfo> {
    const { $typeName, $unknown, isDurable, keysRemovedAtMs, ...info } = await called(
      this.#service.getUpstreamInfo({}),
    );
    return { ...info, durability: isDurable ? 'disk' : 'memory', keysRemovedAt: Number(keysRemovedAtMs) || undefined };
  }

  /** Returns, and does not throw, the server's refusal of these credentials. */
  async caller(authorization: string, isRecheck = false): Promise<UpstreamCaller | CairnError> {
    const found = await called(this.#service.getCaller({ authorization, isRecheck }));
    if (found.refusalCode !== '') return new CairnError(codeOfName(found.refusalCode), found.refusalMessage);
    const { account, roles, operations, sessionKind: kind, sessionId: id } = found;
    const session = kind === 'login' || kind === 'token' ? ({ kind, id } as const) : undefined;
    return {
      account,
      credential: found.credential || undefined,
      run: found.run || undefined,
      roles,
      operations,
      session,
      expiresAt: Number(found.expiresAtMs) || undefined,
      ...withGrants(found.grants),
      ...(found.isPublicOnly && { isPublicOnly: true }),
      ...(found.settings.length > 0 && { settings: found.settings.map(fromSettingsMessage) }),
    };
  }

  /** Takes at most `keyRecordsInResponseCountMax` keys. A record whose blob is missing counts as absent. */
  async readKeys(keys: readonly BlobHash[], { intent, protection }: StatOptions = {}): Promise<FoundRecords> {
    const lease = intent && { lease: { withoutParts: intent === 'keep', ...protectionFields(protection) } };
    const response = await called(this.#service.readKeys({ keys: [...keys], ...lease }));
    return {
      records: keys.map((key, index) => recordAt(response, key, index)),
      isCutOff: response.isCutOff,
      unleased: response.unleased,
    };
  }

  /** Takes at most `keyRecordsInResponseCountMax` records. Returns what the server now has under each key. */
  async writeKeys(keyRecords: readonly KeyRecord[], uploader = ''): Promise<UpstreamRecord[]> {
    const records = keyRecords.map(({ key, bytes }) => ({ key, value: bytes }));
    const response = await called(this.#service.writeKeys({ records, uploader }));
    return keyRecords.map(({ key }, index) => recordAt(response, key, index));
  }

  /** Writes a tombstone. Returns whether the key existed. */
  async deleteKey({ key, bytes }: KeyRecord, callers: readonly string[]): Promise<boolean> {
    const request = { records: [{ key, value: bytes }], callers: callers.filter(Boolean) };
    return (await called(this.#service.writeKeys(request))).absent.length === 0;
  }

  /** Takes at most `batchItemsCountMax` hashes. Returns whether each blob existed. */
  async deleteBlobs(hashes: readonly BlobHash[], { force = false, callers = [] }: DeleteOptions): Promise<boolean[]> {
    return (await called(this.#blobs.delete({ hashes: [...hashes], force, callers: callers.filter(Boolean) }))).deleted;
  }

  readValue(request: ValueRequest, signal?: AbortSignal): AsyncGenerator<ReadValueResponse> {
    return streamed((options) => this.#service.readValue(request, options), signal);
  }

  /** Takes at most `keyRecordsInResponseCountMax` values. */
  async writeValues(values: { name: ValueName; content: Uint8Array }[], signal: AbortSignal): Promise<StoredRecord[]> {
    return (await called(this.#service.writeValues({ values }, { signal }), signal)).values.map(storedRecord);
  }

  /** Each piece becomes one message. */
  async uploadValue(
    name: ValueName,
    size: number | undefined,
    pieces: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<StoredRecord> {
    async function* messages() {
      yield { name, ...(size !== undefined && { sizeBytes: BigInt(size) }) };
      for await (const data of pieces) yield { data };
      yield { isLast: true };
    }
    return storedRecord((await called(this.#service.uploadValue(messages(), { signal }), signal)).value);
  }
}

export function protectionFields(protection: StatOptions['protection']): { asReader: boolean; asUse: boolean } {
  return { asReader: protection === 'reader', asUse: protection === 'use' || protection === 'none' };
}

export function storedRecord(stored: StoredValue | ReadValueResponse | undefined): StoredRecord {
  return { value: copyOf(stored?.record), readers: stored?.lfsReaders };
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
