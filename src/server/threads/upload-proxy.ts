// Uploads of files and of edited blobs across the thread channel. The worker receives, cuts and hashes the bytes. Its sink
// is on the main thread, which stores the batches and commits. A small file takes one message in each direction.

import { once } from 'node:events';
import type { Preconditions } from '../../api/http/conditions.js';
import type { TusSessions } from '../../api/http/v1/tus-store.js';
import { whenUpload } from '../../api/http/v1/upload-routes.js';
import { hashKey, hashOfKey, toDigest, toHash } from '../../base/digest.js';
import { TransientMap } from '../../base/memory/transient-map.js';
import { freeBuffer } from '../../base/node/buffers.js';
import type { WriteResult } from '../../base/store/blob-store.js';
import type { Chunk } from '../../format/chunk/chunk.js';
import type { Chunking } from '../../format/chunk/chunking.js';
import { freeChunkBytes } from '../../names/file/chunk-buffer.js';
import type { ChunkBatch, ChunkSink } from '../../names/file/chunk-sink.js';
import type { Tail } from '../../names/file/chunk-writer.js';
import { placeChunks } from '../../names/file/list-chunks.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import type { CommitDetails, UploadOptions, VersionSink } from '../../names/file/pending-version.js';
import type { MultipartUploads } from '../../names/file/session/multipart-uploads.js';
import type { NewPart, NumberedPartSink, PartDetails } from '../../names/file/session/numbered-parts.js';
import { type PartSink, type ReceivePartDeps, receivePart } from '../../names/file/session/receive-part.js';
import type { UploadRepeats } from '../../names/file/session/upload-repeats.js';
import type { AppendOptions, CreateUploadOptions, UploadSessions } from '../../names/file/session/upload-sessions.js';
import { type UploadFileDeps, uploadFile } from '../../names/file/upload-file.js';
import type { UploadInfo, UploadRow } from '../../names/file/upload-rows.js';
import type { CopiedRange } from '../../savings/savings-backend.js';
import type { BlobEdit, BlobEdits, BlobSink } from '../../savings/write-edited.js';
import { type Channel, giveBack } from './channel.js';
import { receivedInfo, type SentInfo, sentInfo } from './file-proxy.js';
import { receivedCondition, type SentCondition, sentCondition } from './sent-condition.js';

/** How often a worker reports that a session's bytes still arrive. */
const progressMilliseconds = 250;

type SentChunk = readonly [size: number, hash: string, sha256: string];
type Sent<Options> = Omit<Options, 'when' | 'signal'>;
/** These take only an id. */
type SessionCalls = Omit<TusSessions, 'create' | 'append'>;

export interface SharedUploads {
  readonly files: Pick<NamedFiles, 'beginVersion'>;
  readonly sessions: SessionCalls & Pick<UploadSessions, 'create' | 'beginPart' | 'multipart' | 'repeats'>;
  readonly edits?: BlobEdits | undefined;
}

/** The methods of `VersionSink`, `PartSink`, `NumberedPartSink` and `BlobSink`, with the id that the worker has given the sink. */
export interface UploadService extends SessionCalls, Pick<BlobEdits, 'manifestOf'> {
  create(name: string, size: number, options: Sent<CreateUploadOptions>, signal?: AbortSignal): Promise<UploadInfo>;
  readonly findRepeat: UploadRepeats['find'];
  readonly addRepeatedPart: UploadRepeats['addPart'];
  /** Closes all sinks when the signal aborts, as it does when the worker exits. */
  closeAllOn(signal: AbortSignal): Promise<void>;
  beginVersion(id: number, name: string, options: Sent<UploadOptions>, when: SentCondition): void;
  beginPart(
    id: number,
    uploadId: string,
    offset: number,
    options: Sent<AppendOptions>,
    when?: Preconditions,
  ): Promise<UploadRow>;
  beginNumberedPart(id: number, part: NewPart): Promise<Chunking>;
  commitNumberedPart(
    id: number,
    bytes: ArrayBuffer,
    chunks: readonly SentChunk[],
    details: PartDetails,
  ): Promise<string>;
  /** Returns whether there is a sink. */
  beginBlob(id: number, edit: BlobEdit): Promise<boolean>;
  commitBlob(
    id: number,
    bytes: ArrayBuffer,
    chunks: readonly SentChunk[],
    copies: readonly CopiedRange[],
  ): Promise<WriteResult>;
  write(id: number, bytes: ArrayBuffer, chunks: readonly SentChunk[]): Promise<void>;
  spill(id: number, bytes: ArrayBuffer): Promise<void>;
  endSpill(id: number, sha256: Uint8Array): Promise<void>;
  close(id: number): Promise<void>;
  check(id: number, bytes: number): Promise<boolean>;
  reuse(id: number, chunks: readonly SentChunk[]): Promise<void>;
  /** Also closes the sink. */
  commit(
    id: number,
    bytes: ArrayBuffer,
    chunks: readonly SentChunk[],
    details?: CommitDetails,
  ): Promise<readonly [SentInfo, SentChunk[]]>;
  readTail(id: number, position: number): Promise<Uint8Array>;
  save(id: number, bytes: ArrayBuffer, chunks: readonly SentChunk[], tail: Tail | undefined): Promise<UploadInfo>;
  renew(id: number): Promise<void>;
  moved(id: number): void;
  /** The client of a part is gone, so the worker only saves what has arrived. */
  abandoned(id: number): void;
  /** Rejects with the reason if the part is interrupted, and resolves when its sink is closed. */
  watch(id: number): Promise<void>;
}

interface OpenSink {
  readonly sink: ChunkSink;
  /** The call in flight, which must end before the sink is closed. */
  call?: Promise<unknown>;
  watch?: PromiseWithResolvers<void>;
  readonly client?: AbortController;
}

/** Serves one worker. */
export function uploadService({ files, sessions, edits }: SharedUploads): UploadService {
  const sinks = new TransientMap<OpenSink>();
  let hasExited = false;
  const call = <Sink extends ChunkSink, T>(id: number, method: (sink: Sink) => Promise<T>): Promise<T> => {
    const open = sinks.get(id)!;
    const result = method(open.sink as Sink);
    open.call = result;
    return result;
  };
  const close = async (id: number) => {
    const open = sinks.get(id);
    sinks.delete(id);
    open?.watch?.resolve();
    await open?.call?.catch(() => {});
    await open?.sink.close();
  };
  return {
    close,
    info: (uploadId) => sessions.info(uploadId),
    originOf: (uploadId) => sessions.originOf(uploadId),
    create: (name, size, options, signal) => sessions.create(name, size, { signal, ...options }),
    complete: (uploadId) => sessions.complete(uploadId),
    findDone: (uploadId) => sessions.findDone(uploadId),
    findRepeat: (uploadId) => sessions.repeats.find(uploadId),
    addRepeatedPart: (uploadId, size, part) => sessions.repeats.addPart(uploadId, size, part),
    abort: (uploadId) => sessions.abort(uploadId),
    forget: (uploadId) => sessions.forget(uploadId),
    async closeAllOn(signal) {
      await once(signal, 'abort');
      hasExited = true;
      await Promise.all([...sinks.ids()].map(close));
    },
    beginVersion: (id, name, options, when) =>
      sinks.set(id, { sink: files.beginVersion(name, { when: receivedCondition(when), ...options }) }),
    abandoned: (id) => sinks.get(id)?.client?.abort(),
    async beginPart(id, uploadId, offset, options, when) {
      const client = new AbortController();
      const sink = await sessions.beginPart(uploadId, offset, {
        when: whenUpload(when),
        signal: client.signal,
        ...options,
      });
      sinks.set(id, { sink, client });
      if (hasExited) await close(id);
      return sink.row;
    },
    async beginNumberedPart(id, part) {
      const sink = await sessions.multipart.beginPart(part);
      sinks.set(id, { sink });
      if (hasExited) await close(id);
      return sink.chunking;
    },
    commitNumberedPart: (id, bytes, last, details) =>
      call(id, (sink: NumberedPartSink) => withBatch(bytes, last, (batch) => sink.commit(batch, details))),
    manifestOf: async (hash) => edits?.manifestOf(hash),
    async beginBlob(id, edit) {
      const sink = await edits?.beginBlob(edit);
      if (sink !== undefined) sinks.set(id, { sink });
      if (hasExited) await close(id);
      return sink !== undefined;
    },
    commitBlob: (id, bytes, last, copies) =>
      call(id, (sink: BlobSink) => withBatch(bytes, last, (batch) => sink.commit(batch, copies))),
    write: (id, bytes, chunks) => call(id, (sink) => withBatch(bytes, chunks, (batch) => sink.write(batch))),
    spill: (id, bytes) => call(id, (sink) => withBytes(bytes, (piece) => sink.spill(piece))),
    endSpill: (id, sha256) => call(id, (sink) => sink.endSpill(sha256)),
    check: (id, bytes) => call(id, (sink: VersionSink) => sink.check(bytes)),
    reuse: (id, chunks) => call(id, (sink) => sink.reuse(chunks.map(receivedChunk))),
    async commit(id, bytes, last, details) {
      const committing = call(id, (sink: VersionSink) =>
        withBatch(bytes, last, (batch) => sink.commit(batch, details)),
      );
      await close(id);
      const { chunks, ...info } = await committing;
      return [sentInfo(info), chunks.map(sentChunk)];
    },
    readTail: (id, position) => call(id, (sink: PartSink) => sink.readTail(position)),
    save: (id, bytes, chunks, tail) =>
      call(id, (sink: PartSink) => withBatch(bytes, chunks, (last) => sink.save(last, tail))),
    renew: (id) => (sinks.get(id)!.sink as PartSink).renew(),
    moved: (id) => (sinks.get(id)?.sink as PartSink | undefined)?.moved(),
    watch(id) {
      const open = sinks.get(id)!;
      open.watch = Promise.withResolvers<void>();
      (open.sink as PartSink).onInterrupt(open.watch.reject);
      return open.watch.promise;
    },
  };
}

function withBatch<T>(
  memory: ArrayBuffer,
  chunks: readonly SentChunk[],
  use: (batch: ChunkBatch) => Promise<T>,
): Promise<T> {
  const length = chunks.reduce((sum, [size]) => sum + size, 0);
  return withBytes(memory, (bytes) => use({ bytes: bytes.subarray(0, length), chunks: chunks.map(receivedChunk) }));
}

/** Disposes of the transferred memory afterwards. */
async function withBytes<T>(memory: ArrayBuffer, use: (bytes: Uint8Array) => Promise<T>): Promise<T> {
  const bytes = new Uint8Array(memory);
  const result = await use(bytes);
  if (bytes.length > freeChunkBytes) giveBack(memory);
  else freeBuffer(bytes);
  return result;
}

export interface UploadProxy extends Pick<NamedFiles, 'upload' | 'beginVersion'>, TusSessions, BlobEdits {
  readonly multipart: Pick<MultipartUploads, 'beginPart'>;
  readonly repeats: Pick<UploadRepeats, 'find' | 'addPart'>;
}

/** A thread has one. */
export function uploadProxy(
  channel: Pick<Channel<unknown, { fileUploads: UploadService }>, 'proxy' | 'notifier'>,
  deps: ReceivePartDeps & Pick<UploadFileDeps, 'chunking'>,
): UploadProxy {
  const [remote, notifier] = [channel.proxy('fileUploads'), channel.notifier('fileUploads')];
  let lastId = 0;
  const nextId = () => {
    // This call fails only when the server stops.
    if (lastId === 0) remote.closeAllOn(new AbortController().signal).catch(() => {});
    return ++lastId;
  };
  const sinkOf = (id: number): Omit<BlobSink, 'close' | 'commit'> => ({
    reuse: (chunks) => remote.reuse(id, chunks.map(sentChunk)),
    write: (batch) => remote.write(id, memoryOf(batch), batch.chunks.map(sentChunk)),
    spill: (bytes) => remote.spill(id, copyOf(bytes)),
    endSpill: (sha256) => remote.endSpill(id, sha256),
  });

  const beginVersion = (name: string, options: UploadOptions): VersionSink => {
    const id = nextId();
    let isClosed = false;
    notifier.beginVersion(id, name, sent(options), sentCondition(options.when));
    return {
      check: (bytes) => remote.check(id, bytes),
      async commit(last, details) {
        isClosed = true;
        const [info, chunks] = await remote.commit(id, memoryOf(last), last.chunks.map(sentChunk), details);
        return { chunks: placeChunks(chunks.map(receivedChunk)), ...receivedInfo(info) };
      },
      close: async () => (isClosed ? undefined : remote.close(id)),
      ...sinkOf(id),
    };
  };

  const beginPart = async (uploadId: string, offset: number, options: AppendOptions): Promise<PartSink> => {
    const id = nextId();
    let reportedAt = deps.clock.monotonic();
    const row = await remote.beginPart(id, uploadId, offset, sent(options), sentCondition(options.when));
    const onAbort = () => notifier.abandoned(id);
    options.signal?.addEventListener('abort', onAbort, { once: true });
    return {
      row,
      readTail: (position) => remote.readTail(id, position),
      save: (last, tail) => remote.save(id, memoryOf(last), last.chunks.map(sentChunk), tail),
      renew: () => remote.renew(id),
      onInterrupt: (interrupt) => void remote.watch(id).catch(interrupt),
      moved() {
        if (deps.clock.monotonic() - reportedAt < progressMilliseconds) return;
        reportedAt = deps.clock.monotonic();
        notifier.moved(id);
      },
      close() {
        options.signal?.removeEventListener('abort', onAbort);
        return remote.close(id);
      },
      ...sinkOf(id),
    };
  };

  const beginNumberedPart = async (part: NewPart): Promise<NumberedPartSink> => {
    const id = nextId();
    return {
      chunking: await remote.beginNumberedPart(id, part),
      commit: (last, details) => remote.commitNumberedPart(id, memoryOf(last), last.chunks.map(sentChunk), details),
      close: () => remote.close(id),
      ...sinkOf(id),
    };
  };

  const beginBlob = async (edit: BlobEdit): Promise<BlobSink | undefined> => {
    const id = nextId();
    if (!(await remote.beginBlob(id, edit))) return undefined;
    return {
      commit: (last, copies) => remote.commitBlob(id, memoryOf(last), last.chunks.map(sentChunk), copies),
      close: () => remote.close(id),
      ...sinkOf(id),
    };
  };

  const uploadDeps = { ...deps, beginVersion };
  return {
    upload: (name, source, options) => uploadFile(uploadDeps, name, source, options),
    append: async (uploadId, offset, source, options = {}) =>
      receivePart(deps, await beginPart(uploadId, offset, options), source, options),
    beginVersion,
    multipart: { beginPart: beginNumberedPart },
    beginBlob,
    manifestOf: remote.manifestOf,
    create: (name, size, options = {}) => remote.create(name, size, sent(options), options.signal),
    complete: remote.complete,
    findDone: remote.findDone,
    repeats: { find: remote.findRepeat, addPart: remote.addRepeatedPart },
    abort: remote.abort,
    forget: remote.forget,
    info: remote.info,
    originOf: remote.originOf,
  };
}

function sent<Options extends UploadOptions | AppendOptions>({
  when: _when,
  signal: _signal,
  ...options
}: Options): Sent<Options> {
  return options;
}

function memoryOf({ bytes, takeMemory }: ChunkBatch): ArrayBuffer {
  return takeMemory?.() ?? copyOf(bytes);
}

/** Memory that the channel can transfer. */
function copyOf(bytes: Uint8Array): ArrayBuffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy.buffer;
}

function sentChunk({ digest, sha256 }: Chunk): SentChunk {
  return [digest.size, hashKey(digest.hash), hashKey(toHash(sha256))];
}

function receivedChunk([size, hash, sha256]: SentChunk): Chunk {
  return { digest: toDigest(hashOfKey(hash), size), sha256: hashOfKey(sha256) };
}
