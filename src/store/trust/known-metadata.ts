// The record, beside the blobs, of the metadata that references them: the file `metadata-known` in a data directory, or
// an object below `known/` in a bucket, where servers with empty disks can read it.

import { join } from 'node:path';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { checkedLines, readSmallFile } from '../../lib/log/small-file.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import { evidenceFiles, writeEvidence } from './evidence-files.js';

/** How often the metadata's current revision is recorded in the bucket. */
export const bucketRevisionMarkerMilliseconds = 3_600_000;

export interface KnownMetadata {
  /** The cluster id. */
  readonly id: string;
  /** A revision that the metadata has reached. After a rollback it would reach that again, so distrust is recorded. */
  readonly revision: number | 'distrusted';
}

/** Calls must not overlap. */
export interface KnownMetadataStorage {
  /** Throws `corrupt` if the record is damaged. */
  read(): Promise<KnownMetadata | undefined>;
  write(known: KnownMetadata): Promise<void>;
  /** Like `write`, for a routine update, which a backend that pays for each write may skip for a while. */
  advance(known: KnownMetadata): Promise<void>;
}

/** For a process that finds or causes a rollback before a server runs. */
export async function distrustMetadata(storage: KnownMetadataStorage): Promise<void> {
  const known = await storage.read().catch(() => undefined);
  await storage.write({ id: known?.id ?? 'lost', revision: 'distrusted' });
}

/** Distrust is stored as a revision that no metadata reaches. */
const encodeRevision = ({ revision }: KnownMetadata) =>
  revision === 'distrusted' ? Number.MAX_SAFE_INTEGER : revision;
const decodeRevision = (digits: string) => (Number(digits) === Number.MAX_SAFE_INTEGER ? 'distrusted' : Number(digits));

export function knownMetadataFile(directory: string): KnownMetadataStorage {
  const write = (known: KnownMetadata) => {
    const bytes = Buffer.from(checkedLines.encode(`metadata ${known.id}\nrevision ${encodeRevision(known)}\n`));
    return writeEvidence(directory, 'metadata-known', (path) => replaceFile(nodeFileSystem, path, bytes));
  };
  return {
    async read() {
      const [file, copy] = await Promise.all(
        evidenceFiles('metadata-known').map((name) => readKnown(join(directory, name))),
      );
      if (file === undefined || copy === undefined) return file ?? copy;
      if (file.id !== copy.id) return { id: copy.id, revision: 'distrusted' };
      return encodeRevision(file) > encodeRevision(copy) ? file : copy;
    },
    write,
    advance: write,
  };
}

/** Reads `metadata-known` or its copy. Throws `corrupt` if it is damaged. */
export async function readKnown(path: string): Promise<KnownMetadata | undefined> {
  const bytes = await readSmallFile(nodeFileSystem, path);
  if (bytes === undefined) return undefined;
  const [, id, digits] = /^metadata (\S+)\nrevision (\d{1,16})\n$/.exec(checkedLines.decode(bytes) ?? '') ?? [];
  if (id === undefined) throw new CairnError('corrupt', `${path} is damaged`);
  return { id, revision: decodeRevision(digits!) };
}

/** Objects are immutable, so the value is in the name, `known/REVISION-ID`, and the greatest name wins. */
export function knownMetadataObject(
  objects: Pick<ObjectStore, 'list' | 'put' | 'delete'>,
  clock: Pick<Clock, 'monotonic'>,
): KnownMetadataStorage {
  let written: { readonly known: KnownMetadata; readonly at: number } | undefined;
  async function readNames(): Promise<string[]> {
    const names: string[] = [];
    for await (const { name } of objects.list('known/')) names.push(name);
    return names;
  }
  async function write(known: KnownMetadata): Promise<void> {
    const at = clock.monotonic();
    const name = `known/${String(encodeRevision(known)).padStart(16, '0')}-${known.id}`;
    const others = (await readNames()).filter((other) => other !== name);
    // Some object stores do not keep empty objects.
    await objects.put(name, [Buffer.from('\n')]);
    if (others.length > 0) await objects.delete(others);
    written = { known, at };
  }
  return {
    async read() {
      const name = (await readNames()).sort().at(-1);
      if (name === undefined) return undefined;
      const [, digits, id] = /^known\/(\d{16})-(.+)$/.exec(name) ?? [];
      if (id === undefined)
        throw new CairnError('corrupt', `the bucket has an object ${name} that Cairn did not write`);
      return { id, revision: decodeRevision(digits!) };
    },
    write,
    async advance(known) {
      const follows = known.id === written?.known.id && encodeRevision(known) >= encodeRevision(written.known);
      // Requests cost money, and a revision that is an hour old is recent enough.
      if (!follows || clock.monotonic() - written!.at >= bucketRevisionMarkerMilliseconds) await write(known);
    },
  };
}
