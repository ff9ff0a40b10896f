// Makes a stream of any length rereadable, because its digest must be known before it is sent. A short stream stays in
// memory. A longer one goes to a temporary file without a name, which even a killed process does not leave behind.

import { type FileHandle, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { interruptible } from '../../base/async/interruptible.js';
import { concatBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { makeScratchDirectory } from '../../base/node/scratch-directory.js';
import { errorCodeOf, systemCode } from '../../base/node/system-error.js';
import type { BlobSource } from '../../base/store/blob-store.js';

export interface SpooledFile {
  readonly size: number;
  /** Yields the bytes from `start`. */
  readonly read: (start: number) => AsyncIterable<Uint8Array>;
}

/** The content is valid until `use` has settled. Rethrows the source's error. */
export async function withSpooled<T>(
  source: BlobSource,
  signal: AbortSignal,
  use: (content: Uint8Array | SpooledFile) => Promise<T>,
): Promise<T> {
  if (source instanceof Uint8Array) return use(source);
  const held: Uint8Array[] = [];
  let [size, writtenBytes] = [0, 0];
  let file: FileHandle | undefined;
  const write = async () => {
    file ??= await openUnnamed();
    await file.writeFile(concatBytes(held.splice(0))).catch(rethrowAsSpoolFailure);
    writtenBytes = size;
  };
  try {
    for await (const piece of interruptible(source, signal)) {
      size += piece.length;
      if (size > protocolLimits.blobBytesMax)
        throw new CairnError('too_large', `the stream exceeds ${protocolLimits.blobBytesMax} bytes`);
      // The source may reuse its buffer.
      held.push(new Uint8Array(piece));
      if (size - writtenBytes > (file ? clientLimits.uploadChunkBytes : clientLimits.unnamedSourceBytesMax))
        await write();
    }
    if (file === undefined) return await use(concatBytes(held.splice(0)));
    await write();
    return await use({ size, read: (start) => piecesOf(file!, start, size) });
  } finally {
    await file?.close();
  }
}

async function openUnnamed(): Promise<FileHandle> {
  const directory = await makeScratchDirectory();
  try {
    return await open(join(directory, 'stream'), 'wx+').catch(rethrowAsSpoolFailure);
  } finally {
    await rm(directory, { recursive: true });
  }
}

async function* piecesOf(file: FileHandle, start: number, size: number): AsyncGenerator<Uint8Array> {
  const buffer = new Uint8Array(clientLimits.uploadChunkBytes);
  for (let at = start; at < size;) {
    const { bytesRead } = await file.read(buffer, 0, buffer.length, at).catch(rethrowAsSpoolFailure);
    if (bytesRead === 0) return;
    yield buffer.subarray(0, bytesRead);
    at += bytesRead;
  }
}

function rethrowAsSpoolFailure(cause: Error): never {
  const message = `cannot keep the stream in a temporary file: ${cause.message}; set TMPDIR to another disk`;
  throw new CairnError(errorCodeOf(systemCode(cause)), message, { cause });
}
