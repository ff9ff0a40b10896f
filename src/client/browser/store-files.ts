// Deduplicating file upload for browsers. Chunks that the server already has are skipped, so an edited file uploads
// only its changes, and a restarted upload catches up quickly.

import { TaskGroup } from '../../base/async/task-group.js';
import { type BlobHash, type Digest, formatHash, toDigest } from '../../base/digest.js';
import { type CairnError, errorCode, withMessage } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import { manifestOf } from '../../format/chunk/manifest-of.js';
import { browserEngine } from '../../lib/blake3/browser-engine.js';
import { checkOptionNames } from '../arguments.js';
import type { PutItem } from '../blobs/put-many.js';
import type { ManagingClient } from '../managing-client.js';
import { joinHold } from '../services/shared-holds.js';
import { isBrokenConnection, sourceError, toCairnError } from '../transport/error-codes.js';
import type { FileClient } from './browser-file-client.js';
import { fileChunks } from './file-chunks.js';

export interface FileToStore {
  readonly name: string;
  readonly content: Blob;
}

export interface StoreFilesOptions<File> {
  readonly signal?: AbortSignal | undefined;
  /** Called once per file: when it is durably stored under its name, or with the error that prevented it. */
  readonly onFile?: ((file: File, error: CairnError | undefined) => void) | undefined;
  /** Reports progress: bytes that were uploaded, or that the server already had. */
  readonly onBytes?: ((bytes: number, how: 'uploaded' | 'present') => void) | undefined;
}

interface FileUpload<File> {
  readonly file: File;
  /** Chunks and manifest nodes not yet known to be stored, plus one until chunking has finished. */
  left: number;
  root: BlobHash | undefined;
  error: CairnError | undefined;
}

interface UploadItem<File> extends PutItem {
  readonly of: FileUpload<File>;
  readonly isContent: boolean;
}

interface StoreFilesClients {
  readonly blobs: ManagingClient;
  readonly files: FileClient;
}

/**
 * Stores files under their names. An existing name gets a new version, unless the content is unchanged. Per-file errors
 * go to `onFile`. Without it, the call stores the other files, and then rejects with the first of them. If a quota
 * has refused a file, it rejects with that error, even with `onFile`. Errors that affect all files (`unavailable`, `unauthenticated`, a full
 * disk, …) reject immediately.
 */
export async function storeFiles<File extends FileToStore>(
  clients: StoreFilesClients,
  all: Iterable<File> | AsyncIterable<File>,
  options: StoreFilesOptions<File> = {},
): Promise<void> {
  checkOptionNames(options, { signal: true, onFile: true, onBytes: true });
  let firstError: CairnError | undefined;
  let firstQuotaError: CairnError | undefined;
  const onFile = (file: File, error: CairnError | undefined) => {
    options.onFile?.(file, error);
    if (error === undefined) return;
    const named = withMessage(error, `${JSON.stringify(file.name)} was not stored: ${error.message}`);
    if (error.reason === 'over_quota') firstQuotaError ??= named;
    else if (options.onFile === undefined) firstError ??= named;
  };
  let incomplete = await storeRound(clients, all, { ...options, onFile });
  for (let round = 2; incomplete.size > 0 && round <= clientLimits.syncRoundsCountMax; round++) {
    incomplete = await storeRound(clients, incomplete.keys(), { ...options, onFile, onBytes: undefined });
  }
  for (const [file, error] of incomplete) onFile(file, error);
  const error = firstQuotaError ?? firstError;
  if (error !== undefined) throw error;
}

/**
 * Returns the files that need another round because chunks have disappeared. A server restart or a lost connection ends
 * the hold, after which unreferenced chunks can be garbage-collected.
 */
async function storeRound<File extends FileToStore>(
  { blobs, files }: StoreFilesClients,
  all: Iterable<File> | AsyncIterable<File>,
  { signal, onFile, onBytes }: StoreFilesOptions<File>,
): Promise<ReadonlyMap<File, CairnError>> {
  const incomplete = new Map<File, CairnError>();
  const names = new TaskGroup(clientLimits.browserTransfersCount);
  const settle = (upload: FileUpload<File>) => {
    upload.left -= 1;
    if (upload.left > 0) return;
    // `names.drain()` rethrows any failure.
    names.start(() => finish(upload)).catch(() => {});
  };
  const finish = async ({ file, root, error }: FileUpload<File>) => {
    if (error !== undefined) return onFile?.(file, error);
    try {
      const contentType = file.content.type === '' ? undefined : file.content.type;
      await files.addStored(file.name, formatHash(root!), { contentType, signal });
      onFile?.(file, undefined);
    } catch (cause) {
      const failure = toCairnError(cause, signal);
      if (isFatal(failure)) throw failure;
      if (failure.code === 'failed_precondition') incomplete.set(file, failure);
      else onFile?.(file, failure);
    }
  };
  async function* items(): AsyncGenerator<UploadItem<File>> {
    for await (const file of all) {
      const upload: FileUpload<File> = { file, left: 1, root: undefined, error: undefined };
      const refusal = await findRefusal(files, file, signal);
      if (refusal !== undefined) {
        if (isFatal(refusal)) throw refusal;
        onFile?.(file, refusal);
        continue;
      }
      try {
        for await (const item of itemsOf(upload)) {
          upload.left += 1;
          yield item;
        }
      } catch (error) {
        upload.error = sourceError(error);
      }
      settle(upload);
    }
  }
  // Hold the chunks: nothing references them until the file has a name.
  const release = await holdChunks(blobs, signal);
  try {
    await blobs.putMany(items(), {
      asParts: true,
      signal,
      onOutcome({ of: upload, isContent, digest }, outcome) {
        if (outcome.status === 'failed') upload.error ??= outcome.error;
        else if (isContent) onBytes?.(digest.size, outcome.status);
        settle(upload);
      },
    });
    await names.drain();
  } finally {
    release();
  }
  return incomplete;
}

/** Chunks have no name, so the server would refuse the file only after all of them. A small file is not worth the request. */
async function findRefusal(
  files: FileClient,
  { name, content }: FileToStore,
  signal: AbortSignal | undefined,
): Promise<CairnError | undefined> {
  if (!(content?.size > protocolLimits.smallFileBytesMax)) return undefined;
  try {
    await files.checkQuota(name, content.size, { signal });
    return undefined;
  } catch (error) {
    // The later steps report all other errors.
    if (errorCode(error) !== 'no_space') return undefined;
    // An unchanged file needs no space.
    const stored = await files.find(name).catch(() => undefined);
    return stored?.file_size === content.size ? undefined : toCairnError(error);
  }
}

/** All clients of a page share the browser's six connections to a server, and each may use two of them for holds. */
const holdingClientsCountMax = 2;
const holdingRounds = new Set<{ readonly client: ManagingClient }>();

/** Further clients take no hold. The holds of the others usually protect their chunks, and otherwise a round is repeated. */
async function holdChunks(client: ManagingClient, signal: AbortSignal | undefined): Promise<() => void> {
  const clients = new Set([...holdingRounds].map((round) => round.client)).add(client);
  if (clients.size > holdingClientsCountMax) return () => {};
  const round = { client };
  holdingRounds.add(round);
  const leave = await joinHold(client, signal).catch((error: unknown) => {
    holdingRounds.delete(round);
    throw error;
  });
  return () => {
    holdingRounds.delete(round);
    leave();
  };
}

/** Yields a file's chunks, then its manifest nodes. */
async function* itemsOf<File extends FileToStore>(upload: FileUpload<File>): AsyncGenerator<UploadItem<File>> {
  const chunks: Chunk[] = [];
  for await (const { bytes, digest, sha256 } of fileChunks(upload.file.content)) {
    chunks.push({ digest, sha256 });
    yield { of: upload, isContent: true, digest, open: () => bytes };
  }
  for (const { digest, bytes } of manifestOf(chunks, digestOf)) {
    upload.root = digest.hash;
    yield { of: upload, isContent: false, digest, open: () => bytes };
  }
}

function digestOf(bytes: Uint8Array): Digest {
  return toDigest(browserEngine.hash(bytes), bytes.length);
}

/** True if the error would affect every other file too. */
function isFatal(error: CairnError): boolean {
  const ends = ['canceled', 'unauthenticated', 'permission_denied', 'no_space', 'no_node', 'overloaded', 'storage'];
  return isBrokenConnection(error) || (ends.includes(error.code) && error.reason !== 'over_quota');
}
