// Writes the large files of a checkout. The content comes from the first of these that has it: a file that this checkout has
// written, what an interrupted one has left, a local base, and the server. It is verified in every case.

import type { FileHandle } from 'node:fs/promises';
import { basename } from 'node:path';
import { interruptible } from '../../base/async/interruptible.js';
import { digestKey, hashHex } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { mib } from '../../base/units.js';
import type { FileItem } from '../../format/tree/tree-item.js';
import { hashBytes, hashEngine } from '../../lib/blake3/hasher.js';
import { verifiedWhole } from '../blobs/download.js';
import type { DirectoryClient } from '../directory-client.js';
import type { FileStats } from '../local/file-stats.js';
import { isInterruption, TemporaryFile } from '../local/temporary-file.js';
import { temporaryName } from '../local/temporary-name.js';
import { writeDownload } from '../local/write-download.js';
import { resumableBytesMin, writeResumable } from '../local/write-resumable.js';
import type { Resumption } from '../transport/resumption.js';
import type { CheckoutBases, NewEntry } from './checkout-bases.js';
import { creationMode, inheritPermissions, replacedFile } from './file-permissions.js';
import { moveInto, placedStats, stampWritten } from './place-entry.js';
import { sparseWriter } from './sparse-writer.js';

/** A file to be written. */
export interface PendingFile extends NewEntry {
  readonly item: FileItem;
  /** Stamp of the entry that may be replaced; undefined to replace anything. */
  readonly replaces: string | undefined;
}

export interface LargeFilesDeps {
  readonly client: DirectoryClient;
  readonly bases: Pick<CheckoutBases, 'use' | 'openPath'>;
  readonly signal: AbortSignal;
  /** May also be true for a digest that the tree has once. */
  isRepeated(digest: FileItem['digest']): boolean;
  onReused(bytes: number): void;
}

const ownerWrite = 0o200;

export class LargeFiles {
  /** For each repeated digest, the path of its first file, once that is written or has failed. */
  readonly #firstPaths = new Map<string, Promise<string>>();
  readonly #resumedNames = new Set<string>();

  constructor(private readonly deps: LargeFilesDeps) {}

  /** Whether a write continues the temporary file with this name. */
  resumes(name: string): boolean {
    return this.#resumedNames.has(name);
  }

  /** Returns the result of `placedStats`. `explain` converts the errors of the download. */
  async write(wanted: PendingFile, explain: (error: CairnError) => CairnError): Promise<FileStats | undefined> {
    const { path, digest } = wanted.item;
    const hex = hashHex(hashBytes(Buffer.from(`${path}\0${hashHex(digest.hash)}`))).slice(0, 32);
    const isResumable = digest.size >= resumableBytesMin;
    const [twin, written] = [this.#firstPaths.get(digestKey(digest)), Promise.withResolvers<string>()];
    if (twin === undefined && this.deps.isRepeated(digest)) this.#firstPaths.set(digestKey(digest), written.promise);
    if (isResumable) this.#resumedNames.add(temporaryName(hex));
    try {
      return await place(wanted, async (temporary) => {
        if (isResumable) await temporary.resume(hex);
        if (twin !== undefined && (await this.#copy(await twin, wanted.item, temporary.file))) return;
        await this.#download(wanted, temporary).catch((error: unknown) => {
          throw error instanceof CairnError ? explain(error) : error;
        });
      });
    } finally {
      written.resolve(path);
    }
  }

  /** Returns false if the path does not have the content. */
  async #copy(path: string, { digest }: FileItem, file: FileHandle): Promise<boolean> {
    const { bases, signal, onReused } = this.deps;
    const source = await bases.openPath(path);
    try {
      if (source === undefined || (await source.stat()).size !== digest.size) return false;
      await file.truncate(0);
      const pieces = interruptible(source.createReadStream({ highWaterMark: mib }), signal);
      await writeDownload(sparseWriter(file), verifiedWhole(pieces, hashEngine, digest), { start: 0 });
      onReused(digest.size);
      return true;
    } catch (error) {
      if (errorCode(error) !== 'corrupt') throw error;
      await file.truncate(0);
      return false;
    } finally {
      await source?.close();
    }
  }

  #download(wanted: PendingFile, temporary: TemporaryFile): Promise<void> {
    const { client, bases, signal } = this.deps;
    const { digest } = wanted.item;
    let isDelta = false;
    const onReused = (bytes: number) => {
      isDelta = true;
      this.deps.onReused(bytes);
    };
    const resumption: Resumption = {
      hex: hashHex(digest.hash),
      size: digest.size,
      rest: (start) => client.get(digest, { start, signal }),
      verify: (pieces) => verifiedWhole(pieces, hashEngine, digest),
      isDelta: () => isDelta,
      onReused,
      signal,
    };
    const how = { resumption, writer: sparseWriter(temporary.file), stopResuming: () => temporary.stopResuming() };
    return bases.use(wanted, (like) =>
      writeResumable(temporary.file, client.get(digest, { like, onReused, signal }), how),
    );
  }
}

async function place(
  { item, directory, name, replaces }: PendingFile,
  fill: (temporary: TemporaryFile) => Promise<void>,
): Promise<FileStats | undefined> {
  const replaced = replacedFile(directory.path, name);
  // A later run must be able to open it for writing.
  const temporary = await TemporaryFile.createIn(directory.path, creationMode(item, replaced) | ownerWrite);
  let isInterrupted = false;
  try {
    await fill(temporary);
    await temporary.stopResuming();
    const { file } = temporary;
    const written = stampWritten(file.fd, item);
    // Some file systems have no modes.
    if (item.readonly) await file.chmod(written.mode & 0o777 & ~ownerWrite).catch(() => {});
    inheritPermissions(file.fd, item, replacedFile(directory.path, name) ?? replaced);
    await file.close();
    moveInto(directory.path, basename(temporary.path), name, replaces);
    return placedStats(directory.path, name, written);
  } catch (error) {
    isInterrupted = isInterruption(error);
    await temporary.file.close();
    throw error;
  } finally {
    await temporary.close(isInterrupted);
  }
}
