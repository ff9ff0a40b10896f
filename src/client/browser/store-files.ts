// Stores files of a page by their chunks: those that the server has are not sent. So of an edited file only what has changed travels,
// and whoever was interrupted begins anew and soon is where he was.

import { TaskGroup } from '../../base/async/task-group.js';
import { type BlobHash, type Digest, formatHash, toDigest } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import { manifestOf } from '../../format/chunk/manifest-of.js';
import { browserEngine } from '../../lib/blake3/browser-engine.js';
import type { PutItem } from '../blobs/put-many.js';
import type { ManagingClient } from '../managing-client.js';
import { isBrokenConnection, sourceError, toCairnError } from '../transport/error-codes.js';
import type { FileClient } from './browser-file-client.js';
import { fileChunks } from './file-chunks.js';

export interface FileToStore {
  readonly name: string;
  readonly content: Blob;
}

export interface StoreFilesOptions<File> {
  readonly signal?: AbortSignal | undefined;
  /** Called once for each file: when it is durable under its name, or with the reason why it cannot be. */
  readonly onFile?: ((file: File, error: CairnError | undefined) => void) | undefined;
  /** Called with numbers of bytes that the server has now: because they were sent, or were there. */
  readonly onBytes?: ((bytes: number, how: 'uploaded' | 'present') => void) | undefined;
}

/** A file on its way. */
interface Journey<File> {
  readonly file: File;
  /** Chunks and nodes that are not known to be stored, and one more until the file is cut to its end. */
  left: number;
  root: BlobHash | undefined;
  error: CairnError | undefined;
}

interface Part<File> extends PutItem {
  readonly of: Journey<File>;
  readonly isContent: boolean;
}

interface StoreFilesClients {
  readonly blobs: ManagingClient;
  readonly files: FileClient;
}

/**
 * A file of a name that exists becomes its next version, unless it is the same. Errors of single files are told to `onFile`;
 * rejects with those that concern all of them, such as `unavailable`, `unauthenticated` and `no_space`.
 */
export async function storeFiles<File extends FileToStore>(
  clients: StoreFilesClients,
  all: Iterable<File> | AsyncIterable<File>,
  options: StoreFilesOptions<File> = {},
): Promise<void> {
  let incomplete = await storeRound(clients, all, options);
  for (let round = 2; incomplete.size > 0 && round <= limits.syncRoundsCountMax; round++) {
    incomplete = await storeRound(clients, incomplete.keys(), { ...options, onBytes: undefined });
  }
  for (const [file, error] of incomplete) options.onFile?.(file, error);
}

/**
 * Resolves to the files of which something is missing, though it was there: when the server starts anew, or the connection is
 * lost, chunks may be collected that no name needs yet.
 */
async function storeRound<File extends FileToStore>(
  { blobs, files }: StoreFilesClients,
  all: Iterable<File> | AsyncIterable<File>,
  { signal, onFile, onBytes }: StoreFilesOptions<File>,
): Promise<ReadonlyMap<File, CairnError>> {
  const incomplete = new Map<File, CairnError>();
  const names = new TaskGroup(limits.browserTransfersCount);
  const settle = (journey: Journey<File>) => {
    journey.left -= 1;
    if (journey.left > 0) return;
    // A failure comes out when the slots are drained.
    names.start(() => finish(journey)).catch(() => {});
  };
  const finish = async ({ file, root, error }: Journey<File>) => {
    if (error !== undefined) return onFile?.(file, error);
    try {
      const contentType = file.content.type === '' ? undefined : file.content.type;
      await files.addStored(file.name, formatHash(root!), { contentType, signal });
      onFile?.(file, undefined);
    } catch (cause) {
      const failure = toCairnError(cause, signal);
      if (concernsAll(failure)) throw failure;
      if (failure.code === 'failed_precondition') incomplete.set(file, failure);
      else onFile?.(file, failure);
    }
  };
  async function* parts(): AsyncGenerator<Part<File>> {
    for await (const file of all) {
      const journey: Journey<File> = { file, left: 1, root: undefined, error: undefined };
      try {
        for await (const part of partsOf(journey)) {
          journey.left += 1;
          yield part;
        }
      } catch (error) {
        journey.error = sourceError(error);
      }
      settle(journey);
    }
  }
  // Until a file has its name, nothing else needs its chunks.
  const release = await (await blobs.retention()).holdParts({ signal });
  try {
    await blobs.putMany(parts(), {
      asParts: true,
      signal,
      onOutcome({ of: journey, isContent, digest }, outcome) {
        if (outcome.status === 'failed') journey.error ??= outcome.error;
        else if (isContent) onBytes?.(digest.size, outcome.status);
        settle(journey);
      },
    });
    await names.drain();
  } finally {
    release();
  }
  return incomplete;
}

/** The chunks of a file, then the nodes of its manifest. */
async function* partsOf<File extends FileToStore>(journey: Journey<File>): AsyncGenerator<Part<File>> {
  const chunks: Chunk[] = [];
  for await (const { bytes, digest, sha256 } of fileChunks(journey.file.content)) {
    chunks.push({ digest, sha256 });
    yield { of: journey, isContent: true, digest, open: () => bytes };
  }
  for (const { digest, bytes } of manifestOf(chunks, digestOf)) {
    journey.root = digest.hash;
    yield { of: journey, isContent: false, digest, open: () => bytes };
  }
}

function digestOf(bytes: Uint8Array): Digest {
  return toDigest(browserEngine.hash(bytes), bytes.length);
}

/** Whether every other file would meet this error, too. */
function concernsAll(error: CairnError): boolean {
  const ends = ['canceled', 'unauthenticated', 'permission_denied', 'no_space', 'no_node', 'overloaded', 'storage'];
  return isBrokenConnection(error) || ends.includes(error.code);
}
