// The metadata rows of named trees (docs/reference/formats.md, "Named trees in the metadata"). A name's row changes
// whenever a version is added or removed. Each version also has its own row, and these sort newest first.

import { type BlobHash, formatHash, parseHash } from '../../base/digest.js';
import { omissionsProperty, type TreeOmissions } from '../../base/names/tree-omissions.js';
import { decodeWriter, encodeWriter, type Writer } from '../../base/names/writer.js';
import { decodeJsonRow, encodeJsonRow } from '../../meta/json-row.js';
import { textKey } from '../../meta/keys.js';
import { keySegment, segmentRanges } from './tree-reference.js';

/** One version of a named tree. */
export interface NamedTree {
  readonly name: string;
  /** Starts at 1. Numbers are not reused, also after the name was deleted. */
  readonly version: number;
  readonly tree: BlobHash;
  /** Milliseconds since the Unix epoch; see `nextVersionTime`. */
  readonly storedAt: number;
  /** The host that uploaded the tree; empty if the client gave none. */
  readonly host: string;
  /** The number of files, symlinks and empty directories. */
  readonly itemCount: number;
  /** Sum of the files' sizes. */
  readonly fileBytes: number;
  readonly omissions?: TreeOmissions | undefined;
  readonly writer?: Writer | undefined;
  /** Why the version exists. Never empty. */
  readonly message?: string | undefined;
  /** The writer has changed one path of the version before, and may not know the rest. */
  readonly isEdit?: boolean | undefined;
  /** The number of the name's last edit, unless a replacement has followed it. See `VersionGuards`. */
  readonly lastEdit?: number | undefined;
  /** A restore has added this version. */
  readonly isRestored?: boolean | undefined;
  /** A complete sync gave this tree, before an incomplete one gave it again. */
  readonly wasComplete?: boolean | undefined;
  /** The `storedAt` of the version with the next number. It is recorded before that version is removed. */
  readonly replacedAt?: number | undefined;
  /** Set if this version has replaced one that a removal had made the latest again, at the time `since`. */
  readonly follows?: { readonly version: number; readonly since: number } | undefined;
}

export interface TreeNameRow {
  readonly latest: NamedTree;
  /** The highest version number ever assigned. It exceeds `latest.version` if later versions were removed. */
  readonly last: number;
  /** That of `latest`; see `NameTimes`. */
  readonly namedAt?: number | undefined;
}

/** A version that a name or a date has led to. By its number, a version has no `namedAt`. */
export type FoundTree = NamedTree & Pick<TreeNameRow, 'namedAt'>;

export const treeNameKeys = {
  all: () => textKey('tree/'),
  names: () => textKey('tree/name/'),
  name: (name: string) => textKey(`tree/name/${name}`),
  allVersions: () => textKey('tree/version/'),
  versions: (name: string) => textKey(`tree/version/${keySegment(name)}/`),
  versionsWithin: (namespace: string) => segmentRanges('tree/version/', namespace),
  version: (name: string, version: number) => textKey(`tree/version/${keySegment(name)}/${descending(version)}`),
};

/** 16 hex digits that sort higher versions first. */
function descending(version: number): string {
  return (Number.MAX_SAFE_INTEGER - version).toString(16).padStart(16, '0');
}

interface VersionJson {
  readonly name: string;
  readonly version: number;
  readonly tree: string;
  readonly stored: number;
  readonly host: string;
  readonly entries: number;
  readonly bytes: number;
  readonly omissions?: TreeOmissions;
  readonly by?: unknown;
  readonly message?: string | undefined;
  /** In place of `by`, if the writer has sent only an edit of the version. Null without a writer. */
  readonly editBy?: unknown;
  readonly lastEdit?: number | undefined;
  readonly restored?: true | undefined;
  readonly wasComplete?: true | undefined;
  readonly replaced?: number | undefined;
  readonly follows?: NamedTree['follows'];
}

interface NameJson {
  readonly latest: VersionJson;
  readonly last: number;
  readonly reverted?: number | undefined;
}

function versionJson({
  name,
  version,
  tree,
  storedAt,
  host,
  itemCount,
  fileBytes,
  omissions,
  writer,
  message,
  isEdit,
  lastEdit,
  isRestored,
  wasComplete,
  replacedAt,
  follows,
}: NamedTree): VersionJson {
  return {
    name,
    version,
    tree: formatHash(tree),
    stored: storedAt,
    host,
    entries: itemCount,
    bytes: fileBytes,
    ...(isEdit ? { editBy: encodeWriter(writer) ?? null } : { by: encodeWriter(writer) }),
    message: message || undefined,
    lastEdit,
    restored: isRestored || undefined,
    wasComplete: wasComplete || undefined,
    replaced: replacedAt,
    follows,
    ...omissionsProperty(omissions),
  };
}

function versionOf({
  name,
  version,
  tree,
  stored,
  host,
  entries,
  bytes,
  omissions,
  by,
  message,
  editBy,
  lastEdit,
  restored,
  wasComplete,
  replaced,
  follows,
}: VersionJson): NamedTree {
  return {
    name,
    version,
    tree: parseHash(tree),
    storedAt: stored,
    host,
    itemCount: entries,
    fileBytes: bytes,
    writer: decodeWriter(editBy ?? by),
    message,
    isEdit: editBy !== undefined || undefined,
    lastEdit: editBy === undefined ? lastEdit : version,
    isRestored: restored,
    wasComplete,
    replacedAt: replaced,
    follows,
    ...omissionsProperty(omissions),
  };
}

export function encodeVersion(version: NamedTree): Uint8Array {
  return encodeJsonRow(versionJson(version));
}

export function decodeVersion(value: Uint8Array): NamedTree {
  return versionOf(decodeJsonRow(value) as VersionJson);
}

export function encodeTreeName({ latest, last, namedAt }: TreeNameRow): Uint8Array {
  return encodeJsonRow({ latest: versionJson(latest), last, reverted: namedAt } satisfies NameJson);
}

export function decodeTreeName(value: Uint8Array): TreeNameRow {
  const { latest, last, reverted } = decodeJsonRow(value) as NameJson;
  return { latest: versionOf(latest), last, namedAt: reverted };
}
