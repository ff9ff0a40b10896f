// The metadata rows of files (docs/reference/formats.md, "Files in the metadata"). A file's row is stored twice, under
// its id and under its name, and changes with every version. Each version also has its own row.

import { type BlobHash, formatHash, parseHash } from '../../base/digest.js';
import { assert } from '../../base/errors.js';
import type { NameTimes } from '../../base/names/name-time.js';
import type { DatedVersion, RuleChange } from '../../base/names/version-history.js';
import { decodeWriter, encodeWriter } from '../../base/names/writer.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { textKey } from '../../meta/keys.js';
import type { Operation } from '../../meta/kv.js';
import { type ListedRows, namespaceRanges, withinRanges } from '../../meta/within-ranges.js';
import type { FileCounts, FileInfo } from './file-info.js';
import type { S3Headers } from './s3-headers.js';
import type { NoAttributes, VersionAttributes } from './version-attributes.js';

export interface VersionRow extends DatedVersion, NameTimes {
  readonly manifest: Manifest;
  readonly attributes: VersionAttributes;
  /** The hash of the whole content, once `FileDigests` has saved it. Only the version's own row has it. */
  readonly hash?: BlobHash | undefined;
}

/** The latest uploads that had an idempotency key, newest first. */
export type KeyedUploads = readonly (readonly [shortenedKey: string, version: number])[];

export interface FileRow {
  readonly fileId: string;
  readonly name: string;
  readonly createdAt: number;
  readonly latest: VersionRow;
  /** The number of versions, which is less than `latest.version` once some are pruned. */
  readonly versions: number;
  /** Sums over all versions. */
  readonly chunks: number;
  readonly bytes: number;
  readonly uploads?: KeyedUploads | undefined;
  readonly moved?: RuleChange | undefined;
  readonly renamed?: Renaming | undefined;
  /** The number of the first version, if that continued the numbers of a deleted file. */
  readonly firstNumber?: number | undefined;
  /** The highest number that a version of the name has had, if that may exceed the latest one's. See `lastNumberOf`. */
  readonly lastNumber?: number | undefined;
  /** Set only in the row of a deleted file. `until` is the end of its grace period. */
  readonly deleted?: { readonly at: number; readonly until: number } | undefined;
}

/** The next version gets the number after this one. */
export function lastNumberOf({ latest, lastNumber = 0 }: FileRow): number {
  return Math.max(latest.version, lastNumber);
}

/** The last move of a file, or another event that has given its name to an older version. `at` is the `namedAt` of all versions up to `version`. */
interface Renaming {
  readonly version: number;
  readonly at: number;
}

export const noFiles: FileCounts = { files: 0, versions: 0, chunks: 0, bytes: 0 };

export const fileKeys = {
  all: () => textKey('file/'),
  byId: (fileId: string) => textKey(`file/id/${fileId}`),
  byName: (name: string) => textKey(`file/name/${name}`),
  allVersions: () => textKey('file/version/'),
  versions: (fileId: string) => textKey(`file/version/${fileId}/`),
  version: (fileId: string, version: number) => textKey(`file/version/${fileId}/${hex16(version)}`),
  counts: () => textKey('file/count/'),
  countsOf: (fileId: string) => textKey(`file/count/${countsRowOf(fileId)}`),
};

/** The rows by name of the files in some namespaces. Undefined stands for all. */
export function fileNamesWithin(kv: ListedRows, within: readonly string[] | undefined): ListedRows {
  return withinRanges(
    kv,
    within?.flatMap((namespace) => namespaceRanges(fileKeys.byName, namespace)),
  );
}

/** The counters are sharded over 256 rows, so that concurrent uploads rarely conflict. */
export function countsRowOf(fileId: string): string {
  return fileId.slice(2, 4);
}

function hex16(version: number): string {
  return version.toString(16).padStart(16, '0');
}

export function fileInfo({ fileId, name, createdAt, renamed, firstNumber }: FileRow, version: VersionRow): FileInfo {
  const { manifest, attributes, storedAt } = version;
  return {
    fileId,
    name,
    version: version.version,
    firstNumber,
    size: manifest.bytes,
    chunkCount: manifest.chunkCount,
    manifest: manifest.root,
    createdAt,
    modifiedAt: storedAt,
    namedAt: renamed !== undefined && version.version <= renamed.version ? renamed.at : version.namedAt,
    ...attributes,
  };
}

interface VersionJson {
  readonly version: number;
  readonly manifest: string;
  readonly bytes: number;
  readonly chunks: number;
  readonly type?: string | undefined;
  readonly s3?: S3Headers | undefined;
  readonly stored: number;
  readonly named?: number | undefined;
  readonly by?: unknown;
  readonly digest?: string | undefined;
  readonly restored?: true | undefined;
}

interface FileJson extends Omit<FileRow, 'fileId' | 'createdAt' | 'latest' | 'versions'> {
  readonly id: string;
  readonly created: number;
  readonly latest: VersionJson;
  /** Absent if it is the number of the latest version. */
  readonly versions?: number | undefined;
}

function versionJson({ version, manifest, attributes, storedAt, namedAt, hash, isRestored }: VersionRow): VersionJson {
  const { root, bytes, chunkCount } = manifest;
  const { contentType, writer, s3Headers, ...unstored } = attributes;
  unstored satisfies NoAttributes;
  return {
    version,
    manifest: formatHash(root),
    bytes,
    chunks: chunkCount,
    type: contentType,
    s3: s3Headers,
    stored: storedAt,
    named: namedAt,
    by: encodeWriter(writer),
    digest: hash && formatHash(hash),
    restored: isRestored || undefined,
  };
}

function versionOf({
  version,
  manifest,
  bytes,
  chunks,
  type,
  s3,
  stored,
  named,
  by,
  digest,
  restored,
}: VersionJson): VersionRow {
  const root = parseHash(manifest);
  const hash = digest === undefined ? undefined : parseHash(digest);
  return {
    version,
    manifest: { root, bytes, chunkCount: chunks },
    attributes: { contentType: type, writer: decodeWriter(by), s3Headers: s3 },
    storedAt: stored,
    namedAt: named,
    hash,
    isRestored: restored,
  };
}

export function encodeVersionRow(row: VersionRow): Uint8Array {
  return encodeJsonRow(versionJson(row));
}

export function decodeVersionRow(value: Uint8Array): VersionRow {
  return versionOf(decodeJsonRow(value) as VersionJson);
}

export function encodeFileRow(row: FileRow): Uint8Array {
  const { fileId, name, createdAt, latest, versions, chunks, bytes } = row;
  const { uploads, moved, renamed, firstNumber, lastNumber = 0, deleted } = row;
  return encodeJsonRow({
    id: fileId,
    name,
    created: createdAt,
    latest: versionJson(latest),
    versions: versions === latest.version ? undefined : versions,
    chunks,
    bytes,
    uploads,
    moved,
    renamed,
    firstNumber,
    lastNumber: lastNumber > latest.version ? lastNumber : undefined,
    deleted,
  } satisfies FileJson);
}

export function decodeFileRow(value: Uint8Array): FileRow {
  const json = decodeJsonRow(value) as FileJson;
  const { id, name, created, latest, versions = latest.version, chunks, bytes } = json;
  const { uploads, moved, renamed, firstNumber, lastNumber, deleted } = json;
  return {
    fileId: id,
    name,
    createdAt: created,
    latest: versionOf(latest),
    versions,
    chunks,
    bytes,
    uploads,
    moved,
    renamed,
    firstNumber,
    lastNumber,
    deleted,
  };
}

/** Writes both copies of a file's row. */
export function putsOfFile(row: FileRow): Operation[] {
  const value = encodeFileRow(row);
  return [
    { kind: 'put', key: fileKeys.byId(row.fileId), value },
    { kind: 'put', key: fileKeys.byName(row.name), value },
  ];
}

export function encodeCounts(counts: FileCounts): Uint8Array {
  assert(counts.files >= 0 && counts.chunks >= 0, 'file counters must not be negative');
  return encodeJsonRow(counts);
}

export function decodeCounts(value: Uint8Array | undefined): FileCounts {
  return value === undefined ? noFiles : (decodeJsonRow(value) as FileCounts);
}
