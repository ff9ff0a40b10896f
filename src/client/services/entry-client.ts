// The client for CacheService.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { type Digest, toDigest, toHash } from '../../base/digest.js';
import { CairnError, errorReason } from '../../base/errors.js';
import type { EntryLimit } from '../../base/names/cache-entry.js';
import type { Writer } from '../../base/names/writer.js';
import { CacheService, type FindEntryRequestSchema } from '../../gen/cairn/v1/cache_service_pb.js';
import { called } from '../transport/called.js';

export interface FoundEntry {
  readonly key: string;
  readonly tree: Digest;
  readonly isExact: boolean;
}

export class EntryClient {
  readonly #service: Client<typeof CacheService>;

  constructor(transport: Transport) {
    this.#service = createClient(CacheService, transport);
  }

  async find(
    request: MessageInitShape<typeof FindEntryRequestSchema>,
    signal: AbortSignal,
  ): Promise<FoundEntry | undefined> {
    const finding = called(this.#service.findEntry(request, { signal }), signal);
    const { key, tree, treeSizeBytes, isExact } = await finding.catch(explainOldServer);
    return key === '' ? undefined : { key, tree: toDigest(toHash(tree), treeSizeBytes), isExact };
  }

  async check(key: string, signal: AbortSignal): Promise<EntryLimit> {
    const checking = called(this.#service.checkEntry({ key }, { signal }), signal);
    const { bytesMax, quotaNamespace, compresses, isCache } = await checking.catch(explainOldServer);
    return { bytesMax: Number(bytesMax ?? Number.POSITIVE_INFINITY), quotaNamespace, compresses, isCache };
  }

  async save(key: string, { hash, size }: Digest, signal: AbortSignal, writer?: Writer): Promise<void> {
    const request = { key, tree: hash, treeSizeBytes: size, ...(writer && { writer }) };
    await called(this.#service.saveEntry(request, { signal }), signal);
  }
}

function explainOldServer(cause: unknown): never {
  if (errorReason(cause) !== 'old_server') throw cause;
  const message = 'the server is too old to cache directories: upgrade it to 0.6.0';
  throw new CairnError('unimplemented', message, { cause, reason: 'old_server' });
}
