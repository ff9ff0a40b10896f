// The uploads of the file client for Node. The size selects the route: one request, or else a session. A delta is either too.

import { throwIfCanceled, unlessCanceled } from '../../base/async/interruptible.js';
import { errorCode } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { fileLimits } from '../../base/limits/file.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { ordinaryFile } from '../../base/node/ordinary-file.js';
import { kib } from '../../base/units.js';
import { type ContentInput, piecesArgument, sourceArgument } from '../content-argument.js';
import { fileChunks } from '../local/file-chunks.js';
import { pathArgument } from '../local/path-argument.js';
import { withSpooled } from '../local/spool.js';
import { watchAttributes } from '../local/watch-attributes.js';
import type { PendingCalls } from '../pending-calls.js';
import type { SessionDelta } from '../transport/delta-calls.js';
import type { BasicFileClient, SessionOptions, UploadFileOptions } from './basic-file-client.js';
import { discardOnCancel, type OwnSession } from './discard-on-cancel.js';
import { type DeltaSource, type FileDeltas, hashedFileBytesMax } from './file-deltas.js';
import type { UploadedFile } from './file-shapes.js';
import { changedContent, firstBytes, type ReadFrom, type ResumableSession } from './rereadable-session.js';
import { resumeOrStart } from './resume-or-start.js';

/** Smallest file that is sent as a delta, if the caller asks for one. */
const deltaFileBytesMin = 4 * kib;

const always = async () => true;
const never = async () => false;

export interface FileUploadsDeps {
  readonly pending: PendingCalls;
  /** Undefined if delta transfers are off. */
  readonly deltas: FileDeltas | undefined;
  readonly files: Pick<BasicFileClient<ResumableSession>, 'createUploadSession' | 'listUploadSessions' | 'resume'>;
  uploadSmall(
    name: string,
    bytes: Uint8Array,
    options: UploadFileOptions,
    fallBack: () => Promise<UploadedFile>,
  ): Promise<UploadedFile>;
  onChange(fileId: string): void;
}

interface Rereadable extends DeltaSource {
  /** Set if `read` is the caller's, which may fetch the content. The upload then does not read it again to verify. */
  readonly isCostly?: boolean;
}

type RunningOptions = UploadFileOptions & { readonly signal: AbortSignal };

/** `FileClient` documents the public methods, and checks the name and the options. */
export class FileUploads {
  constructor(private readonly deps: FileUploadsDeps) {}

  async upload(name: string, content: ContentInput | URL, options: UploadFileOptions): Promise<UploadedFile> {
    if (content instanceof URL) return this.uploadPath(name, pathArgument(content, 'content'), options);
    if (content instanceof Blob) {
      const read: ReadFrom = (start, end) => content.slice(start, end);
      const source = { size: content.size, read, isInMemory: true, mayHaveChanged: always };
      return this.#uploadSized(name, source, { contentType: content.type || undefined, ...options });
    }
    const source = sourceArgument(content, 'content');
    if (source instanceof Uint8Array) return this.#uploadSized(name, inMemory(source), options);
    return this.deps.pending.run(options.signal, (signal) =>
      withSpooled(source, signal, (whole) =>
        this.#uploadSized(
          name,
          { ...(whole instanceof Uint8Array ? inMemory(whole) : whole), mayHaveChanged: never },
          { ...options, signal },
        ),
      ),
    );
  }

  async uploadPath(name: string, path: string, options: UploadFileOptions): Promise<UploadedFile> {
    const { size } = await ordinaryFile(path);
    const read: ReadFrom = (start, end = size) => fileChunks(path, end, start);
    if (size <= protocolLimits.smallFileBytesMax)
      return this.#uploadSized(name, { size, read, mayHaveChanged: always }, options);
    const source = await this.deps.pending.run(options.signal, (signal) =>
      unlessCanceled(this.#largeFile(path, size, read), signal),
    );
    return this.resumable(name, source, options);
  }

  /** A file that is hashed before it is sent is read only once, into memory. */
  async #largeFile(path: string, size: number, read: ReadFrom): Promise<Rereadable> {
    const file = { size, read, mayHaveChanged: await watchAttributes(path) };
    if (this.deps.deltas === undefined || size > hashedFileBytesMax) return file;
    return { ...file, read: inMemory(await gather(read(0), size)).read, readOriginal: read };
  }

  async #uploadSized(name: string, source: Rereadable, options: UploadFileOptions): Promise<UploadedFile> {
    const { size } = source;
    const wantsDelta = options.like !== undefined && size >= deltaFileBytesMin;
    if (size > protocolLimits.smallFileBytesMax || wantsDelta) return this.resumable(name, source, options);
    const content = source.read(0);
    const bytes =
      content instanceof Uint8Array
        ? content
        : await this.deps.pending.run(options.signal, () => gather(content, size));
    return this.deps.uploadSmall(name, bytes, options, async () => {
      if (size > clientLimits.batchedBlobBytesMax) return this.resumable(name, source, options);
      return discardOnCancel(options, async (own) => {
        const session = await this.#createSession(name, size, options, own);
        session.verifyAgainst(inMemory(bytes).read);
        return this.deps.files.resume(session, bytes, options);
      });
    });
  }

  resumable(name: string, source: Rereadable, options: UploadFileOptions): Promise<UploadedFile> {
    const contentType = options.contentType || undefined;
    // Neither the content nor the search for a session observes the signal.
    return discardOnCancel(options, (own) =>
      this.deps.pending.run(options.signal, (signal) =>
        unlessCanceled(this.#deltaOrSession(name, source, { ...options, contentType, signal }, own), signal),
      ),
    );
  }

  async #deltaOrSession(
    name: string,
    source: Rereadable,
    given: RunningOptions,
    own: OwnSession,
  ): Promise<UploadedFile> {
    const { files } = this.deps;
    const options = { ...given, onProgress: given.onProgress && neverDecreasing(given.onProgress) };
    const { size, read, isInMemory = false } = source;
    // Started early, so that looking for an earlier version adds no round trip to a first upload.
    const listed = [this.#listSessions(name)];
    listed[0]!.catch(() => {});
    const mayResume = async () =>
      (await listed[0]!).some((one) => one.fileSize === size && one.uploadedSize > 0 && !one.namesChunks);
    const tried = size >= deltaFileBytesMin ? await this.#uploadDelta(name, source, options, mayResume) : undefined;
    if (tried !== undefined && !('append' in tried)) return tried;
    // If the session ends during the delta, that may be the cause. The next attempt sends the bytes.
    const deltas = tried === undefined ? [] : [tried];
    // A local file that ends early has been truncated.
    const readRest: ReadFrom =
      isInMemory || source.isCostly
        ? read
        : (start, end = size) => firstBytes(piecesArgument(read(start, end), 'content'), end - start, changedContent);
    return resumeOrStart({
      name,
      size,
      ifExists: options.ifExists ?? 'version',
      copiesMin: options.copiesMin,
      contentType: options.contentType,
      read,
      list: () => listed.pop() ?? this.#listSessions(name),
      create: (copyOf) => this.#createSession(name, size, { ...options, copyOf }, own),
      send: async (session) => {
        await own(async () => session);
        if (!source.isCostly) session.verifyAgainst(source.readOriginal ?? read, source.mayHaveChanged);
        if (!isInMemory || session.uploadedSize > 0) options.onProgress?.(session.uploadedSize);
        for (const delta of deltas.splice(0)) await session.uploadDelta(delta, options);
        await session.uploadRest(readRest, options);
        return files.resume(session, [], options);
      },
    });
  }

  #createSession(name: string, size: number, options: SessionOptions, own: OwnSession): Promise<ResumableSession> {
    throwIfCanceled(options.signal);
    return own((signal) => this.deps.files.createUploadSession(name, size, { ...options, ifMatch: undefined, signal }));
  }

  #listSessions(name: string): Promise<ResumableSession[]> {
    return this.deps.files
      .listUploadSessions({ name, pageSize: fileLimits.filesPageCountMax })
      .catch((error: unknown) => {
        if (errorCode(error) === 'permission_denied') return [];
        throw error;
      });
  }

  /** Resolves to undefined if the whole content must be uploaded. */
  async #uploadDelta(
    name: string,
    source: Rereadable,
    options: RunningOptions,
    mayResume: () => Promise<boolean>,
  ): Promise<UploadedFile | SessionDelta | undefined> {
    // A delta carries no other condition than `fail`.
    if (options.ifMatch !== undefined || !['version', 'fail'].includes(options.ifExists ?? 'version')) return undefined;
    const stored = await this.deps.deltas?.upload(name, source, options, mayResume);
    if (stored === undefined || 'append' in stored) return stored;
    this.deps.onChange(stored.file_id);
    options.onProgress?.(source.size);
    return stored;
  }
}

/** A delta reports bytes before they are durable, and the attempt after a failure begins at those that are. */
function neverDecreasing(onProgress: (bytes: number) => void): (bytes: number) => void {
  let reported = 0;
  return (bytes) => {
    reported = Math.max(reported, bytes);
    onProgress(reported);
  };
}

function inMemory(bytes: Uint8Array): Rereadable {
  return { size: bytes.length, read: (start) => bytes.subarray(start), isInMemory: true, mayHaveChanged: always };
}

async function gather(content: ContentInput, size: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(size);
  let at = 0;
  for await (const piece of firstBytes(piecesArgument(content, 'content'), size)) {
    bytes.set(piece, at);
    at += piece.length;
  }
  return bytes;
}
