// What a server keeps, and why, over RetentionService.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { type BlobHash, type Digest, toHash } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import {
  type ExplainBlobResponse,
  MeasureNamesResponse_Name_Kind as Kind,
  type Pin as Message,
  PinnedKind,
  RetentionService,
} from '../../gen/cairn/v1/retention_service_pb.js';
import {
  arrayArgument,
  type DigestInput,
  digestArgument,
  type HashInput,
  hashArgument,
  stringArgument,
} from '../arguments.js';
import { called, streamed } from '../transport/called.js';
import { decodeDigest, encodeDigest, inRunsOf } from '../transport/wire.js';
import { type HoldDeps, holdUntil } from './hold-until.js';

export interface CollectedDeps {
  readonly blobs: number;
  readonly bytes: number;
}

export interface CollectPartsOptions {
  /** Goes by the present metadata even if the store has seen another before, or the same with later changes. */
  readonly trustMetadata?: boolean | undefined;
  /** From now on a cache may evict the blobs that 0.2.0 stored under their SHA-256, unless a root needs them. */
  readonly evictUnclassified?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

interface CallOptions {
  readonly signal?: AbortSignal | undefined;
}

interface HoldPartsOptions extends CallOptions, Pick<HoldDeps, 'onLost'> {
  /** Holds all parts that there are, also those that nobody asks for. */
  readonly all?: boolean | undefined;
}

export interface Lease {
  readonly missing: readonly Digest[];
  readonly keptUntil: number | undefined;
}

/** Something that is kept under a name. */
export interface Pin {
  readonly name: string;
  readonly hash: BlobHash;
  /** What the server found it to be: bytes, a tree with its files, or a version of a file. */
  readonly kind: 'blob' | 'tree' | 'file';
  /** Milliseconds of Unix time. */
  readonly addedAt: number;
}

export interface NotedName {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** What a file, a named tree or a numbered file costs with all its versions, or what a stream or the pins of a name do. */
export interface NameUsage {
  readonly kind: 'file' | 'tree' | 'pin' | 'blocks' | 'stream' | 'lfs';
  readonly name: string;
  /** Of all blobs that it reaches, each counted once. */
  readonly bytes: number;
  /** Of those that no other name reaches. */
  readonly aloneBytes: number;
}

export class RetentionClient {
  readonly #service: Client<typeof RetentionService>;

  /** The caller closes the connection. */
  constructor(transport: Transport) {
    this.#service = createClient(RetentionService, transport);
  }

  /**
   * For callers who are going to name or pin what they store: parts that are found or stored from now on, with `asParts`, stay
   * at least until the returned function is called, or the connection breaks.
   */
  async holdParts({ signal, all = false, onLost }: HoldPartsOptions = {}): Promise<() => void> {
    const ended = new AbortController();
    const end = AbortSignal.any(signal === undefined ? [ended.signal] : [ended.signal, signal]);
    await called(holdUntil(this.#service.holdParts({ all }, { signal: end }), { signal: end, onLost }));
    return () => ended.abort();
  }

  /**
   * In a cache, has the blobs stay for longer, and tells which are missing, and until when the others stay in Unix time;
   * undefined where they stay until they are deleted.
   */
  async extendLease(digests: readonly DigestInput[], { signal }: CallOptions = {}): Promise<Lease> {
    const missing: Digest[] = [];
    let keptUntil: number | undefined;
    for (const run of inRunsOf(arrayArgument(digests, 'digests', digestArgument), limits.negotiateCountMax)) {
      const request = { digests: run.map(encodeDigest) };
      const answer = await called(this.#service.extendLease(request, signal && { signal }));
      for (const digest of answer.missing) missing.push(decodeDigest(digest));
      // The first blobs go first.
      keptUntil ??= Number(answer.keptUntilMs) || undefined;
    }
    return { missing, keptUntil };
  }

  /**
   * Deletes all parts that nothing needs. Yields how much was deleted so far, and in the end how much it was.
   * `failed_precondition` when the server cannot find out what is needed.
   */
  async *collect({
    trustMetadata = false,
    evictUnclassified = false,
    signal,
  }: CollectPartsOptions = {}): AsyncGenerator<CollectedDeps> {
    const collecting = streamed(
      (options) => this.#service.collectParts({ trustMetadata, evictUnclassified }, options),
      signal,
    );
    for await (const { blobCount, blobBytes } of collecting) {
      yield { blobs: Number(blobCount), bytes: Number(blobBytes) };
    }
  }

  /** What keeps a blob from being deleted. */
  async explain(hash: HashInput, { signal }: CallOptions = {}): Promise<ExplainBlobResponse> {
    return called(this.#service.explainBlob({ hash: hashArgument(hash, 'hash') }, signal && { signal }));
  }

  /**
   * What each name costs; those that reach the most bytes come first. Returns the bytes of all blobs that any
   * name reaches. The server looks through all names before the first one comes.
   */
  async *usage({ signal }: CallOptions = {}): AsyncGenerator<NameUsage, number> {
    let total = 0;
    const measured = streamed((options) => this.#service.measureNames({}, options), signal);
    for await (const { names, totalBytes } of measured) {
      for (const { kind, name, blobBytes, aloneBytes } of names) {
        yield { kind: nameKinds[kind], name, bytes: Number(blobBytes), aloneBytes: Number(aloneBytes) };
      }
      total = Number(totalBytes);
    }
    return total;
  }

  /**
   * Keeps a blob until the pin is removed; of a tree, or the manifest of a file, with all that it reaches. Fails when some
   * of that is missing. Any number of pins may share a name.
   */
  async pin(name: string, hash: HashInput, { signal }: CallOptions = {}): Promise<Pin> {
    const request = { name: stringArgument(name, 'name'), hash: hashArgument(hash, 'hash') };
    return decode((await called(this.#service.addPin(request, signal && { signal }))).pin!);
  }

  /** All pins, or those of a name, in order of names and digests. Throws `not_found` if nothing has that name. */
  async *pins(name = '', { signal }: CallOptions = {}): AsyncGenerator<Pin> {
    let pageToken = '';
    do {
      const request = { name, pageSize: limits.shortPageCountMax, pageToken };
      const { pins, nextPageToken } = await called(this.#service.listPins(request, signal && { signal }));
      yield* pins.map(decode);
      pageToken = nextPageToken;
    } while (pageToken !== '');
  }

  /** What is noted beside the blobs, in order of keys: their other names, for a backup. */
  async *notes({ signal }: CallOptions = {}): AsyncGenerator<NotedName> {
    let after: Uint8Array = new Uint8Array(0);
    for (let page = 1; page > 0; ) {
      const { notes } = await called(this.#service.listNotes({ after }, signal && { signal }));
      yield* notes.filter(({ value }) => value.length > 0);
      after = notes.at(-1)?.key ?? after;
      page = notes.length;
    }
  }

  /** Adds notes that `notes` has yielded, here or on another server. An alias that exists stays, and so does a later value of a key. */
  async writeNotes(notes: readonly NotedName[], { signal }: CallOptions = {}): Promise<void> {
    for (const run of inRunsOf(notes, limits.keyRecordsInResponseCountMax)) {
      await called(this.#service.writeNotes({ notes: [...run] }, signal && { signal }));
    }
  }

  /** Throws `failed_precondition` while the server does not trust its metadata, because it has gone back in time or was replaced. */
  async checkMetadata({ signal }: CallOptions = {}): Promise<void> {
    await called(this.#service.checkMetadata({}, signal && { signal }));
  }

  /** Removes one pin, or without a hash all pins of the name. Throws `not_found` if there is none. */
  async unpin(name: string, hash?: HashInput, { signal }: CallOptions = {}): Promise<void> {
    const which = hash === undefined ? {} : { hash: hashArgument(hash, 'hash') };
    await called(this.#service.removePins({ name, ...which }, signal && { signal }));
  }
}

const nameKinds: Readonly<Record<Kind, NameUsage['kind']>> = {
  [Kind.UNSPECIFIED]: 'file',
  [Kind.FILE]: 'file',
  [Kind.TREE]: 'tree',
  [Kind.PIN]: 'pin',
  [Kind.BLOCKS]: 'blocks',
  [Kind.STREAM]: 'stream',
  [Kind.LFS]: 'lfs',
};

const kinds: Readonly<Record<PinnedKind, Pin['kind']>> = {
  // Of a kind that this client does not know.
  [PinnedKind.UNSPECIFIED]: 'blob',
  [PinnedKind.BLOB]: 'blob',
  [PinnedKind.TREE]: 'tree',
  [PinnedKind.FILE]: 'file',
};

function decode({ name, hash, kind, addedAtMs }: Message): Pin {
  return { name, hash: toHash(hash), kind: kinds[kind], addedAt: Number(addedAtMs) };
}
