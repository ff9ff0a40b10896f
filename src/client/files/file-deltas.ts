// Delta transfers for the file client. They use RPCs on connections of their own, which are opened on first use. If the
// address serves only HTTP, the transfer falls back like any other that fails.

import { unlessCanceled } from '../../base/async/interruptible.js';
import { formatTime } from '../../base/clock.js';
import { type BlobHash, type Digest, hashesEqual } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { transferLimits } from '../../base/limits/transfer.js';
import { isLoopback } from '../../base/network/loopback.js';
import type { BlobSource } from '../../base/store/blob-store.js';
import { mib } from '../../base/units.js';
import type { AssembleResponse_Result } from '../../gen/cairn/v1/delta_service_pb.js';
import { negotiate } from '../blobs/negotiate.js';
import { ReadHold } from '../blobs/read-hold.js';
import { sourceArgument } from '../content-argument.js';
import { digestOf } from '../delta/change-check.js';
import type { DeltaClient } from '../delta/delta-client.js';
import { orFallBack } from '../delta/fall-back.js';
import type { ClientTransport } from '../node-transport.js';
import type { ConnectOptions, Traffic } from '../transport/connect-options.js';
import { baseArgument, type SessionDelta, type StoredContent } from '../transport/delta-calls.js';
import type { BasicFileClient, UploadFileOptions } from './basic-file-client.js';
import type { StoredChunk, UploadedFile } from './file-shapes.js';
import { type FileCalls, filePath, query } from './http-call.js';
import type { ReadFrom } from './rereadable-session.js';

/** From this size, a file upload checks whether the server has the content as a blob. */
const copiedFileBytesMin = mib;
/** Larger content outside memory needs a read of its own for that check, so only content without a base gets it. */
export const hashedFileBytesMax = 16 * mib;
/** From these sizes, that read costs too much beside the upload to a server on this machine, or on another. */
const unhashedFileBytesMin = { local: 64 * mib, remote: 1024 * mib };

export interface DeltaSource {
  readonly size: number;
  readonly read: ReadFrom;
  readonly isInMemory?: boolean;
  /** Whether only another read can show that the content has not changed since the upload began. */
  readonly mayHaveChanged: () => Promise<boolean>;
  /** Reads the local file, if `read` returns a copy of it. */
  readonly readOriginal?: ReadFrom;
}

export interface FileDeltasDeps {
  readonly addresses: readonly string[];
  readonly options: ConnectOptions;
  readonly calls: FileCalls;
  readonly files: Pick<BasicFileClient, 'find' | 'info'>;
}

export class FileDeltas {
  #transport: ClientTransport | undefined;

  constructor(private readonly deps: FileDeltasDeps) {}

  async client(): Promise<DeltaClient> {
    return (await this.#connect()).deltas!.client();
  }

  async readHold(manifest: BlobHash): Promise<ReadHold> {
    const { call } = await this.#connect();
    return new ReadHold({ call, pending: this.deps.calls.pending }, { kind: 'manifest', hash: manifest });
  }

  get #urls(): string[] {
    return this.deps.addresses.map((address) => (address.includes('://') ? address : `http://${address}`));
  }

  async #connect(): Promise<ClientTransport> {
    const { openNodeTransport } = await import('../node-transport.js');
    // The plain transfer that follows a failure has its own retries.
    this.#transport ??= openNodeTransport(this.#urls, { ...this.deps.options, retryCount: 0 });
    return this.#transport;
  }

  /** See `DeltaClient.uploadFile`. Returns undefined if the caller must upload the whole content. */
  async upload(
    name: string,
    { size, read, readOriginal = read, isInMemory, mayHaveChanged }: DeltaSource,
    {
      like,
      contentType,
      ifExists,
      copiesMin,
      onReused,
      onProgress,
      signal,
    }: UploadFileOptions & { readonly signal: AbortSignal },
    mayResume: () => Promise<boolean>,
  ): Promise<UploadedFile | SessionDelta | undefined> {
    const given = like === undefined ? [] : [baseArgument(like)];
    const open = () => sourceArgument(read(0), 'content');
    const openRange = (start: number, end: number) => sourceArgument(read(start, end), 'content');
    const reopenIfChanged = async () =>
      (await mayHaveChanged()) ? sourceArgument(readOriginal(0), 'content') : undefined;
    const isHashed = size <= hashedFileBytesMax || (isInMemory && read(0) instanceof Uint8Array);
    const failIfExists = ifExists === 'fail';
    const findBases = async () => {
      const latest = await orFallBack(unlessCanceled(this.#latest(name, signal), signal), signal);
      const bases = latest === undefined ? given : [latest.base, ...given.filter((base) => !isSame(base, latest.base))];
      const isUseless =
        bases.length === 0 ||
        (failIfExists && latest !== undefined) ||
        (await (await this.client()).looksUnrelated(size, { bases, open, openRange, signal }));
      return { latest, bases: isUseless ? [] : bases };
    };
    const findEqual = () => orFallBack(this.#findEqualBlob(size, open, signal), signal);
    const [{ latest, bases }, found] = await Promise.all([findBases(), isHashed ? findEqual() : undefined]);
    if (failIfExists && latest !== undefined) return undefined;
    const equalBlob = !isHashed && bases.length === 0 && this.#isWorthHashing(size) ? await findEqual() : found;
    if (bases.length === 0 && equalBlob === undefined && size < transferLimits.lookedUpFileBytesMin) return undefined;
    let sentBytes = 0;
    const onSent = (bytes: number) => {
      sentBytes += bytes;
      // A retry sends its bytes again.
      if (bytes > 0 && sentBytes < size) onProgress?.(sentBytes);
    };
    const stored = await (await this.client()).uploadFile(
      { name, size, contentType, failIfExists, knownVersion: latest?.version ?? 0, equalBlob, mayResume },
      { bases, open, openRange, reopenIfChanged, copiesMin, onReused, onSent, signal },
    );
    if (stored === undefined || 'append' in stored) return stored;
    return this.#describe(stored.fileId, Number(stored.version), signal).catch((error: unknown) => {
      // The file is stored, although the caller may not read it, or a keep rule has already removed this version.
      if (!['not_found', 'permission_denied'].includes(errorCode(error))) throw error;
      return describeResult(name, size, stored);
    });
  }

  #isWorthHashing(size: number): boolean {
    const isLocal = this.#urls.every((url) => isLoopback(new URL(url).hostname.replace(/[[\]]/g, '')));
    return size < unhashedFileBytesMin[isLocal ? 'local' : 'remote'];
  }

  async #findEqualBlob(size: number, open: () => BlobSource, signal: AbortSignal): Promise<Digest | undefined> {
    if (size < copiedFileBytesMin) return undefined;
    const [digest, { call }] = await Promise.all([digestOf(open(), signal), this.#connect()]);
    if (digest.size !== size) return undefined;
    return (await negotiate(call, [digest], { asParts: true, signal })).length === 0 ? digest : undefined;
  }

  async #latest(name: string, signal: AbortSignal): Promise<{ version: number; base: StoredContent } | undefined> {
    const { files } = this.deps;
    const found = await files.find(name);
    if (found === undefined || signal.aborted) return undefined;
    const { version, manifest } = await files.info(found.file_id);
    return { version, base: baseArgument({ manifest }) };
  }

  /** Returns what a plain upload responds with. */
  async #describe(fileId: string, version: number, signal: AbortSignal): Promise<UploadedFile> {
    const path = `${filePath(fileId)}/chunks${query({ version })}`;
    const [info, { chunks }] = await Promise.all([
      this.deps.files.info(fileId, { version }),
      this.deps.calls.data<{ chunks: StoredChunk[] }>({ method: 'GET', path, isIdempotent: true, signal }),
    ]);
    const { file_id, file_name, file_size, created_at, modified_at, chunk_count } = info;
    return { file_id, file_name, file_size, version, created_at, modified_at, chunks, chunk_count };
  }

  traffic(): Traffic | undefined {
    return this.#transport?.traffic();
  }

  close(): void {
    this.#transport?.close();
  }
}

/** It lists no chunks. */
function describeResult(name: string, size: number, result: AssembleResponse_Result): UploadedFile {
  return {
    file_id: result.fileId,
    file_name: name,
    file_size: size,
    version: Number(result.version),
    created_at: formatTime(Number(result.createdMs)),
    modified_at: formatTime(Number(result.modifiedMs)),
    chunks: [],
    chunk_count: Number(result.chunkCount),
  };
}

function isSame(a: StoredContent, b: StoredContent): boolean {
  return a.kind === b.kind && hashesEqual(a.hash, b.hash);
}
