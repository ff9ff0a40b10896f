// The file `CAIRN` identifies a data directory's store and the versions that may use it. It has lines of `key value`,
// the last a CRC-32 of the rest. Every change replaces the file, so the lock that admits one process at a time is on a
// separate file, `LOCK`.
//
// Three sets of feature bits define what a version that does not know a bit may do: use the directory freely
// (compatible), only read it (read-only), or nothing (incompatible). Three bits are in use, all incompatible: the log
// may have collectable blobs (1), key records (2), or compressed and chunked blobs (4). A new store has all three.

import { join, resolve } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { systemCode } from '../../base/node/system-error.js';
import { type Random, uniqueName } from '../../base/random.js';
import type { FileLock, FileSystem } from '../../lib/log/file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { checkedLines } from '../../lib/log/small-file.js';

/** Largest CAIRN file in a data directory. */
const storeFileBytesMax = 4096;

export interface StoreFileDeps {
  readonly fs: FileSystem;
  readonly directory: string;
  readonly random: Random;
}

export interface StoreFile {
  /** 32 hex digits, chosen when the directory was first used. */
  readonly id: string;
  /**
   * Sets the three bits, and resolves when that is durable. Call it before a record that needs one. Opening sets none: the
   * disk may be full, and a server that is refused by its cluster must leave the directory as it was.
   */
  allow(): Promise<void>;
  /** The path of the lock if another process could now take it, because the file was deleted or replaced. */
  findDisplacedLock(): Promise<string | undefined>;
  /** Releases the lock. Idempotent. */
  release(): Promise<void>;
}

const fileName = 'CAIRN';
const lockName = 'LOCK';
/** The text of `LOCK`: its holder's process id, or nothing if no process uses the directory. */
const lockText = /^(?:(\d{1,10})\n)?$/;
const firstLine = 'CAIRN blob store';
const formatVersion = 1;
const noBits = '00000000';
const knownBits = 0b111;

/**
 * Locks the directory for this process. If it is empty, makes it a store that only its owner and group can enter. Throws
 * `failed_precondition` if another process uses it, a newer version wrote it, or it holds
 * files that are not Cairn's, which stay untouched. Throws `corrupt` if `CAIRN` is damaged.
 */
export async function openStoreFile(deps: StoreFileDeps): Promise<StoreFile> {
  const { fs, directory } = deps;
  await fs.makeDirectory(directory, { isStore: true });
  if ((await readStoreId(deps)) === undefined) {
    await refuseForeign(deps);
    await fs.closeToOthers?.(directory);
  }
  const lock = await lockStore(deps);
  try {
    const id = (await readStoreId(deps)) ?? (await createStoreId(deps));
    let allowing: Promise<void> | undefined;
    let released: Promise<void> | undefined;
    return {
      id,
      allow() {
        allowing ??= setIncompatible(deps).catch((error: unknown) => {
          allowing = undefined;
          throw error;
        });
        return allowing;
      },
      findDisplacedLock: async () => ((await lock.isAtPath?.()) === false ? join(directory, lockName) : undefined),
      release() {
        released ??= lock.release();
        return released;
      },
    };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** Takes the lock of a data directory. Throws `failed_precondition` if another process has it. */
export async function lockStore({ fs, directory }: Pick<StoreFileDeps, 'fs' | 'directory'>): Promise<FileLock> {
  const lock = await fs.lock(join(directory, lockName), `${process.pid}\n`);
  if (!('heldBy' in lock)) return lock;
  const pid = lockText.exec(lock.heldBy)?.[1];
  const holder = pid === undefined ? 'another process' : `another process (${pid} according to its LOCK file)`;
  throw new CairnError('failed_precondition', `the data directory ${directory} is in use by ${holder}`);
}

/** Names that file systems and desktops create by themselves. A directory with nothing else counts as empty. */
const systemEntries = new Set([
  'lost+found',
  '.snapshot',
  '.snapshots',
  '.DS_Store',
  '.Spotlight-V100',
  '.TemporaryItems',
  '.Trashes',
  '.fseventsd',
  '$RECYCLE.BIN',
  'System Volume Information',
]);

/** The subdirectory of a tier's data directory that has its store. */
export const tierDirectoryName = 'copies-of-upstream';

/** Refuses a directory without a `CAIRN` file, unless it is empty or its first start was interrupted. */
async function refuseForeign(deps: StoreFileDeps): Promise<void> {
  const { fs, directory } = deps;
  for (const name of await fs.list(directory)) {
    if (systemEntries.has(name) || (await isBegun(fs, directory, name))) continue;
    // Another process may have made the store just now.
    if ((await readStoreId(deps)) !== undefined) return;
    if (name === tierDirectoryName) {
      throw new CairnError(
        'failed_precondition',
        `${resolve(directory)} is the data directory of a tier, and --upstream is missing. Nothing was changed: run \`cairn serve\` with --upstream, or specify another directory`,
      );
    }
    throw new CairnError(
      'failed_precondition',
      `${resolve(directory)} is not a Cairn store and is not empty (it contains ${name}). Nothing was changed: specify a new or empty directory`,
    );
  }
}

async function isBegun(fs: FileSystem, directory: string, name: string): Promise<boolean> {
  if (name === `${fileName}.new`) return true;
  if (name === lockName) return lockText.test((await readText(fs, join(directory, name))) ?? name);
  // Version 0.1 made the first accounts before the store.
  return name === 'meta' && (await fs.list(join(directory, name))).includes('CURRENT');
}

/** Undefined if there is no store. Throws `corrupt` if its file is damaged. */
export async function readStoreId({
  fs,
  directory,
}: Pick<StoreFileDeps, 'fs' | 'directory'>): Promise<string | undefined> {
  const path = join(directory, fileName);
  const text = await readText(fs, path);
  return text === undefined ? undefined : parseStoreText(text, path);
}

async function createStoreId({ fs, directory, random }: StoreFileDeps): Promise<string> {
  const id = uniqueName(random);
  await replaceFile(fs, join(directory, fileName), new TextEncoder().encode(formatStoreText(id)));
  return id;
}

/** Replaces a lost or damaged file by a new one. The caller must have the lock. */
export function replaceStoreFile({ fs, directory, random }: StoreFileDeps): Promise<void> {
  return replaceFile(fs, join(directory, fileName), Buffer.from(formatStoreText(uniqueName(random))));
}

async function setIncompatible({ fs, directory }: StoreFileDeps): Promise<void> {
  const path = join(directory, fileName);
  const text = (await readText(fs, path)) ?? '';
  const body = text.slice(0, text.lastIndexOf('crc '));
  const changed = body.replace(/(?<=\nincompatible )[0-9a-f]{8}(?=\n)/, (bits) =>
    (Number.parseInt(bits, 16) | knownBits).toString(16).padStart(8, '0'),
  );
  if (changed !== body) await replaceFile(fs, path, new TextEncoder().encode(checkedLines.encode(changed)));
}

/** Undefined if there is no such file, or a directory in its place. */
async function readText(fs: FileSystem, path: string): Promise<string | undefined> {
  const file = await fs.open(path, 'read');
  if (file === undefined) return undefined;
  try {
    const bytes = new Uint8Array(storeFileBytesMax + 1);
    const length = await file.read(bytes, 0);
    return Buffer.from(bytes.buffer, 0, length).toString('latin1');
  } catch (error) {
    if (error instanceof CairnError && systemCode(error.cause) === 'EISDIR') return undefined;
    throw error;
  } finally {
    await file.close();
  }
}

function formatStoreText(id: string): string {
  const lines = [
    firstLine,
    `store ${id}`,
    `format ${formatVersion}`,
    `compatible ${noBits}`,
    `read-only ${noBits}`,
    `incompatible ${knownBits.toString(16).padStart(8, '0')}`,
  ];
  return checkedLines.encode(`${lines.join('\n')}\n`);
}

/** The store's id. Lines that newer versions may have added are skipped: the feature bits say whether that is safe. */
function parseStoreText(text: string, path: string): string {
  const damaged = () => new CairnError('corrupt', `${path} is damaged: it should begin with "${firstLine}"`);
  const newer = () => new CairnError('failed_precondition', `${path} was written by a newer Cairn`);
  const body = checkedLines.decode(Buffer.from(text, 'latin1'));
  if (text.length > storeFileBytesMax || !body?.startsWith(`${firstLine}\n`)) throw damaged();
  const field = (key: string, shape: string): string => {
    const value = new RegExp(`\\n${key} (${shape})\\n`).exec(body)?.[1];
    if (value === undefined) throw damaged();
    return value;
  };
  if (Number(field('format', '\\d{1,9}')) > formatVersion) throw newer();
  if ((Number.parseInt(field('incompatible', '[0-9a-f]{8}'), 16) & ~knownBits) !== 0) throw newer();
  // A store always writes, so a directory that it may only read is of no use.
  if (field('read-only', '[0-9a-f]{8}') !== noBits) throw newer();
  return field('store', '[0-9a-f]{32}');
}
