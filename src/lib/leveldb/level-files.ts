// Verifies the files of a closed LevelDB without opening it, since opening changes files, silently skips damaged log
// records, and aborts the process on some damaged tables. The formats are in LevelDB's doc/table_format.md and
// doc/log_format.md: a table has blocks and a footer, logs and manifests have records, and each block and record has a
// CRC-32C.

import { copyFile, readdir, readFile, rm, symlink, truncate } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { foreignOwnerOf, inheritOwner } from '../../base/node/inherit-owner.js';
import type { LevelChange } from './level-recovery.js';
import { decompressSnappy } from './snappy.js';

const footerBytes = 48;
const handlesBytes = 40;
const tableMagic = 0xdb4775248b80fb57n;
/** After each block of a table: the kind of compression, and a checksum. */
const trailerBytes = 5;
const logBlockBytes = 32_768;
const recordHeadBytes = 7;
/** A write batch begins with a sequence number and a count: see LevelDB's db/write_batch.cc. */
const writeHeadBytes = 12;
/** The record types that start a write batch: FULL and FIRST. */
const beginnings = [1, 2];
/** Those that end one: FULL and LAST. */
const endings = [1, 4];

export interface LevelFlaw {
  readonly path: string;
  readonly what: string;
  /** For a write-ahead log: the offset of the first damaged record. Everything before it is intact. */
  readonly at?: number | undefined;
}

type Flaw = Omit<LevelFlaw, 'path'>;

/**
 * Checks the files that LevelDB would read: CURRENT, the manifest that it names, that manifest's tables, and the write-ahead logs.
 * Unless `wasClosed`, the last write in a log may be torn by a crash.
 */
export async function checkLevelFiles(directory: string, wasClosed: boolean): Promise<LevelFlaw[]> {
  const flaws: LevelFlaw[] = [];
  const names = await readdir(directory);
  const checkLog = async (name: string, isWhole: boolean) => {
    const path = join(directory, name);
    const flaw = logFlaw(await readFile(path), isWhole);
    if (flaw !== undefined) flaws.push({ path, ...flaw });
  };
  let manifest: Manifest | undefined;
  if (names.includes('CURRENT')) {
    const path = join(directory, 'CURRENT');
    const [, name = ''] = /^(MANIFEST-\d+)\n$/.exec(await readFile(path, 'latin1')) ?? [];
    if (names.includes(name)) await checkLog(name, wasClosed);
    else flaws.push({ path, what: 'it does not name an existing manifest' });
    if (flaws.length === 0) manifest = await readManifest(directory);
  }
  // Without an intact manifest, any table or log may be in use.
  for (const name of names.sort()) {
    const number = Number.parseInt(name, 10);
    // A crash may have left an obsolete log unfinished. `damagedChanges` refuses any other damage in it.
    if (isChangeLog(name)) await checkLog(name, wasClosed && number >= (manifest?.firstLog ?? 0));
    else if (isTable(name) && (manifest?.tables.has(number) ?? true)) {
      const path = join(directory, name);
      const what = await damageOfTable(path);
      if (what !== undefined) flaws.push({ path, what });
    }
  }
  return flaws;
}

/**
 * Finds the first damage in the write-ahead logs, ignoring a torn tail. LevelDB would skip the damaged records and some
 * after them, and then apply later ones.
 */
export async function damagedChanges(directory: string): Promise<LevelFlaw | undefined> {
  for (const path of await changeLogs(directory)) {
    const flaw = logFlaw(await readFile(path), false);
    if (flaw !== undefined) return { path, ...flaw };
  }
  return undefined;
}

/** Paths of the tables in a directory. A table never changes, but LevelDB replaces tables by others. */
export async function tablesIn(directory: string): Promise<string[]> {
  return (await readdir(directory)).filter(isTable).map((name) => join(directory, name));
}

/** Undefined if the table is intact. Throws the system's error if the file is gone. */
export async function damageOfTable(path: string): Promise<string | undefined> {
  return tableFlaw(await readFile(path));
}

/**
 * Finds damage in the newest tables, as far as `bytesMax` reaches. It skips the tables that the manifest does not list,
 * since a crash may have left them unfinished. Throws the system's error if a file is missing.
 */
export async function damagedTable(directory: string, bytesMax: number): Promise<LevelFlaw | undefined> {
  let bytesLeft = bytesMax;
  for (const [number, size] of [...(await readManifest(directory)).tables].sort(([a], [b]) => b - a)) {
    const path = join(directory, `${String(number).padStart(6, '0')}.ldb`);
    const what = await damageOfTable(path);
    if (what !== undefined) return { path, what };
    bytesLeft -= size;
    if (bytesLeft <= 0) break;
  }
  return undefined;
}

/** Truncates the write-ahead logs at the first damaged record, which rolls the database back to that point. */
export async function cutChanges(directory: string): Promise<void> {
  const damaged = await damagedChanges(directory);
  if (damaged === undefined) return;
  const logs = await changeLogs(directory);
  // Newest first, so that an interruption leaves a prefix of the writes.
  for (const path of logs.slice(logs.indexOf(damaged.path) + 1).reverse()) await rm(path);
  await truncate(damaged.path, damaged.at);
}

/** The intact write batches that the tables do not have yet, oldest first. */
export interface LoggedWrites {
  /** Those of each write-ahead log. */
  readonly logs: readonly (readonly Buffer[])[];
  /** The `recordedSequence` when they were read. */
  readonly sequence: number;
}

export async function loggedWrites(directory: string): Promise<LoggedWrites> {
  const { firstLog, sequence } = await readManifest(directory);
  const logs: Buffer[][] = [];
  for (const path of await changeLogs(directory)) {
    if (Number.parseInt(basename(path), 10) >= firstLog) logs.push([...recordsOf(await readFile(path))]);
  }
  return { logs, sequence };
}

export function* changesOf(write: Buffer): Generator<LevelChange> {
  for (const fields = new Reader(write.subarray(writeHeadBytes)); !fields.isAtEnd;) {
    const [isPut, key] = [fields.number() === 1, fields.bytes(fields.number())];
    yield { key, value: isPut ? fields.bytes(fields.number()) : undefined };
  }
}

/** LevelDB numbers all changes. This is the number of the last one of a write batch. */
export function lastSequenceOf(write: Buffer): number {
  return Number(write.readBigUInt64LE(0)) + write.readUInt32LE(8) - 1;
}

/** The number of the latest change when LevelDB last wrote its manifest, as it does after it has applied its logs. */
export async function recordedSequence(directory: string): Promise<number> {
  return (await readManifest(directory)).sequence;
}

/** Paths of the write-ahead logs, in the order in which they were written. */
export async function changeLogs(directory: string): Promise<string[]> {
  const names = (await readdir(directory)).filter(isChangeLog);
  return names.sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10)).map((name) => join(directory, name));
}

/** See `inheritOwner`. LevelDB creates its files by itself. Never rejects. */
export async function inheritLevelOwner(directory: string): Promise<void> {
  const owner = foreignOwnerOf(directory);
  if (owner === undefined) return;
  for (const name of await readdir(directory).catch(() => [])) {
    if (/^(\d+\.[a-z]+|MANIFEST-\d+|CURRENT|LOCK|LOG|LOG\.old)$/.test(name)) inheritOwner(join(directory, name), owner);
  }
}

/** Copies a closed database, so that it can be opened without changing the original. */
export async function copyLevelFiles(from: string, to: string): Promise<void> {
  for (const name of await readdir(from)) {
    const path = join(from, name);
    // LevelDB never changes a table.
    if (isTable(name)) await symlink(resolve(path), join(to, name));
    else if (!/^(LOCK|LOG|LOG\.old)$/.test(name)) await copyFile(path, join(to, name));
  }
}

const isTable = (name: string) => /^\d+\.(ldb|sst)$/.test(name);
const isChangeLog = (name: string) => /^\d+\.log$/.test(name);

interface BlockHandle {
  readonly offset: number;
  readonly size: number;
}

function tableFlaw(bytes: Buffer): string | undefined {
  const footer = bytes.subarray(Math.max(0, bytes.length - footerBytes));
  if (footer.length < footerBytes || footer.readBigUInt64LE(handlesBytes) !== tableMagic)
    return 'its footer is damaged';
  const handles = new Reader(footer.subarray(0, handlesBytes));
  try {
    for (const handle of [handles.handle(), handles.handle()]) {
      for (const value of valuesOf(blockAt(bytes, handle))) checkedBlock(bytes, new Reader(value).handle());
    }
  } catch (error) {
    if (error instanceof RangeError) return error.message;
    throw error;
  }
  return handles.rest().some((byte) => byte !== 0) ? 'its footer is damaged' : undefined;
}

function checkedBlock(bytes: Buffer, { offset, size }: BlockHandle): { readonly block: Buffer; readonly kind: number } {
  const end = offset + size;
  if (end + trailerBytes > bytes.length) throw new RangeError(`it is too short for its block at ${offset}`);
  if (bytes.readUInt32LE(end + 1) !== maskedChecksum(bytes.subarray(offset, end + 1))) {
    throw new RangeError(`its block at ${offset} is damaged`);
  }
  return { block: bytes.subarray(offset, end), kind: bytes[end]! };
}

function blockAt(bytes: Buffer, handle: BlockHandle): Buffer {
  const { block, kind } = checkedBlock(bytes, handle);
  return kind === 0 ? block : decompressSnappy(block);
}

/** The values of a block's entries. Keys are prefix-compressed, but only their lengths matter here. */
function* valuesOf(block: Buffer): Generator<Buffer> {
  const restarts = block.readUInt32LE(block.length - 4);
  const entries = new Reader(block.subarray(0, block.length - 4 - 4 * restarts));
  while (!entries.isAtEnd) {
    entries.number();
    const [keyBytes, valueBytes] = [entries.number(), entries.number()];
    entries.bytes(keyBytes);
    yield entries.bytes(valueBytes);
  }
}

class Reader {
  #at = 0;

  constructor(private readonly source: Buffer) {}

  get isAtEnd(): boolean {
    return this.#at >= this.source.length;
  }

  number(): number {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      const byte = this.bytes(1)[0]!;
      value += (byte & 127) * factor;
      // LevelDB never writes an overlong varint.
      if (byte === 0 && factor > 1) throw new RangeError('it has an invalid varint');
      if (byte < 128) return value;
    }
  }

  bytes(length: number): Buffer {
    if (this.#at + length > this.source.length) throw new RangeError('a block ends too early');
    this.#at += length;
    return this.source.subarray(this.#at - length, this.#at);
  }

  handle(): BlockHandle {
    return { offset: this.number(), size: this.number() };
  }

  rest(): Buffer {
    return this.source.subarray(this.#at);
  }
}

function logFlaw(bytes: Buffer, wasClosed: boolean): Flaw | undefined {
  let flawAt: number | undefined;
  for (let at = 0; at < bytes.length;) {
    const blockEnd = Math.min(bytes.length, at - (at % logBlockBytes) + logBlockBytes);
    const isFiller = blockEnd - at < recordHeadBytes && blockEnd % logBlockBytes === 0;
    const end = isFiller ? blockEnd : recordEnd(bytes, at, blockEnd);
    const isWhole = isFiller ? bytes.subarray(at, end).every((byte) => byte === 0) : isWholeRecord(bytes, at, end);
    // Each write was synced before the next began, so damage before a later write is not a torn tail.
    if (flawAt !== undefined && isWhole && !isFiller && beginnings.includes(bytes[at + 6]!)) break;
    if (!isWhole) flawAt ??= at;
    at = end ?? blockEnd;
    if (at === bytes.length && !wasClosed) return undefined;
  }
  return flawAt === undefined ? undefined : { what: `its record at ${flawAt} is damaged`, at: flawAt };
}

/** The tags of a manifest's fields, from LevelDB's db/version_edit.cc. The others are one number. */
const tags = { comparator: 1, firstLog: 2, sequence: 4, compactPointer: 5, deletedTable: 6, newTable: 7 };

interface Manifest {
  /** The size of each table, by its number. */
  readonly tables: Map<number, number>;
  firstLog: number;
  sequence: number;
}

/** Empty if CURRENT names no manifest. Throws the system's error if a file is missing. */
async function readManifest(directory: string): Promise<Manifest> {
  const [name] = /^MANIFEST-\d+/.exec(await readFile(join(directory, 'CURRENT'), 'latin1')) ?? [];
  const manifest: Manifest = { tables: new Map(), firstLog: 0, sequence: 0 };
  const { tables } = manifest;
  for (const record of name === undefined ? [] : recordsOf(await readFile(join(directory, name)))) {
    for (const fields = new Reader(record); !fields.isAtEnd;) {
      const [tag, value] = [fields.number(), fields.number()];
      const skipKey = () => fields.bytes(fields.number());
      if (tag === tags.comparator) fields.bytes(value);
      else if (tag === tags.firstLog) manifest.firstLog = value;
      else if (tag === tags.sequence) manifest.sequence = value;
      else if (tag === tags.compactPointer) skipKey();
      else if (tag === tags.deletedTable) tables.delete(fields.number());
      else if (tag === tags.newTable) {
        tables.set(fields.number(), fields.number());
        skipKey();
        skipKey();
      }
    }
  }
  return manifest;
}

/** The records of a log before its first flaw, each joined from its fragments. */
function* recordsOf(bytes: Buffer): Generator<Buffer> {
  const fragments: Buffer[] = [];
  for (let at = 0; at < bytes.length;) {
    const blockEnd = at - (at % logBlockBytes) + logBlockBytes;
    const end = recordEnd(bytes, at, Math.min(bytes.length, blockEnd));
    if (end === undefined || !isWholeRecord(bytes, at, end)) return;
    fragments.push(bytes.subarray(at + recordHeadBytes, end));
    if (endings.includes(bytes[at + 6]!)) yield Buffer.concat(fragments.splice(0));
    at = blockEnd - end < recordHeadBytes ? blockEnd : end;
  }
}

/** Where a record ends according to its head; undefined if it cannot end there. */
function recordEnd(bytes: Buffer, at: number, blockEnd: number): number | undefined {
  if (at + recordHeadBytes > blockEnd) return undefined;
  const end = at + recordHeadBytes + bytes.readUInt16LE(at + 4);
  return end <= blockEnd ? end : undefined;
}

function isWholeRecord(bytes: Buffer, at: number, end: number | undefined): boolean {
  return end !== undefined && bytes.readUInt32LE(at) === maskedChecksum(bytes.subarray(at + 6, end));
}

const polynomial = 0x82f63b78;
const checksums = Uint32Array.from({ length: 256 }, (_, byte) => {
  let value = byte;
  for (let bit = 0; bit < 8; bit++) value = value & 1 ? (value >>> 1) ^ polynomial : value >>> 1;
  return value;
});

/** CRC-32C with LevelDB's masking, which it applies because checksummed data may contain checksums. */
function maskedChecksum(bytes: Uint8Array): number {
  let crc = 0xffffffff;
  for (let i = 0; i < bytes.length; i++) crc = checksums[(crc ^ bytes[i]!) & 255]! ^ (crc >>> 8);
  crc = ~crc >>> 0;
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
}
