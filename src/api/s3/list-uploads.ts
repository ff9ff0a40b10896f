// ListMultipartUploads and ListParts, with which a writer finds an upload again to continue or abort it.

import { hashHex, withheldHash } from '../../base/digest.js';
import { folderOf } from '../../base/names/delimited-listing.js';
import { decodeWriter } from '../../base/names/writer.js';
import { comparePaths } from '../../format/tree/tree-item.js';
import { checkFileName } from '../../names/file/file-name.js';
import { tagOfPart } from '../../names/file/session/numbered-parts.js';
import type { UploadSessions } from '../../names/file/session/upload-sessions.js';
import type { UploadRow } from '../../names/file/upload-rows.js';
import { allows, namespacesOf } from '../auth/grants.js';
import { authorizeName, type Principal } from '../auth/principal.js';
import { seesDigests } from '../auth/visible-hash.js';
import type { HttpResponse } from '../http/response.js';
import { readListing } from './listing.js';
import { partTag, placeOf } from './multipart-upload.js';
import type { WriteRequest } from './write-request.js';
import { element, timeElement, xmlResponse } from './xml.js';

export interface UploadListDeps {
  readonly sessions: Pick<UploadSessions, 'multipart'>;
}

export const uploadListParameters = [
  'prefix',
  'delimiter',
  'encoding-type',
  'max-uploads',
  'key-marker',
  'upload-id-marker',
];
export const partListParameters = ['max-parts', 'part-number-marker', 'encoding-type'];

/** The uploads of one key are in the order of their ids, so that a marker stays valid after its upload was aborted. */
export async function listUploads({ sessions }: UploadListDeps, { exchange }: WriteRequest): Promise<HttpResponse> {
  const { principal } = exchange;
  const { parameter, countMax, request, text, terms } = readListing(exchange, 'max-uploads');
  const { prefix } = request;
  const prefixes = writablePrefixes(principal, prefix);
  const [after, afterId] = [parameter('key-marker') ?? '', parameter('upload-id-marker') ?? ''];
  const entries: { readonly key: string; readonly upload?: UploadRow }[] = [];
  const isWanted = (name: string) => comparePaths(name, after) >= 0 && allows(principal, 'write', name);
  for await (const upload of sessions.multipart.list(prefixes, isWanted)) {
    if (entries.length > request.limit) break;
    if (!mayKnow(principal, upload)) continue;
    const folder = folderOf(upload.name, request);
    const order = comparePaths(folder ?? upload.name, after);
    if (folder !== undefined) {
      if (order > 0 && entries.at(-1)?.key !== folder) entries.push({ key: folder });
    } else if (order > 0 || (order === 0 && afterId !== '' && upload.uploadId > afterId))
      entries.push({ key: upload.name, upload });
  }
  const shown = entries.slice(0, Math.min(countMax, request.limit));
  const last = entries.length > shown.length ? shown.at(-1) : undefined;
  const paging =
    text('KeyMarker', after) +
    element('UploadIdMarker', afterId) +
    text('NextKeyMarker', last?.key) +
    element('NextUploadIdMarker', last?.upload?.uploadId) +
    element('MaxUploads', countMax) +
    element('IsTruncated', last !== undefined);
  let [uploads, folders] = ['', ''];
  for (const { key, upload } of shown) {
    if (upload === undefined) folders += `<CommonPrefixes>${text('Prefix', key)}</CommonPrefixes>`;
    else {
      const id = text('Key', key) + element('UploadId', upload.uploadId);
      uploads += `<Upload>${id}${ownership}${timeElement('Initiated', upload.createdAt)}</Upload>`;
    }
  }
  return xmlResponse('ListMultipartUploadsResult', element('Bucket', 'files') + terms + paging + uploads + folders);
}

/** A part has no time of its own, so each gets that of the upload. */
export async function listParts({ sessions }: UploadListDeps, { exchange, key }: WriteRequest): Promise<HttpResponse> {
  checkFileName(key, 'the key');
  refuseUnwritable(exchange.principal, key);
  const { parameter, countMax, request } = readListing(exchange, 'max-parts');
  const after = Number(parameter('part-number-marker', /^\d{0,10}$/) ?? 0);
  const { upload, parts, more } = await sessions.multipart.partsOf(
    exchange.query.get('uploadId')!,
    key,
    after,
    request.limit,
  );
  const shown = parts.slice(0, countMax);
  const isKnown = mayKnow(exchange.principal, upload);
  const elements = shown.map((part) => {
    const checksums = Object.entries((isKnown && part.checksums) || {});
    const fields =
      element('PartNumber', part.number) +
      timeElement('LastModified', upload.createdAt) +
      `<ETag>${partTag(isKnown ? tagOfPart(part) : hashHex(withheldHash))}</ETag>` +
      element('Size', part.size) +
      checksums.map(([algorithm, value]) => element(`Checksum${algorithm.toUpperCase()}`, value)).join('');
    return `<Part>${fields}</Part>`;
  });
  const paging =
    element('PartNumberMarker', after) +
    element('NextPartNumberMarker', shown.at(-1)?.number ?? after) +
    element('MaxParts', countMax) +
    element('IsTruncated', more && shown.length > 0);
  const id = placeOf(key) + element('UploadId', upload.uploadId);
  return xmlResponse('ListPartsResult', id + ownership + paging + elements.join(''));
}

const owner = element('ID', 'cairn') + element('DisplayName', 'cairn');
/** Some clients require these. */
const ownership = `<Initiator>${owner}</Initiator><Owner>${owner}</Owner>${element('StorageClass', 'STANDARD')}`;

/** Narrows the prefix to the caller's namespaces. Throws if it may write no name with that prefix. */
function writablePrefixes(principal: Principal, prefix: string): string[] {
  const below = namespacesOf(principal, 'write')?.filter((namespace) => namespace.startsWith(prefix)) ?? [];
  if (below.length > 0) return below;
  refuseUnwritable(principal, prefix);
  return [prefix];
}

/** `authorizeName` alone would put the listing into the audit log as a write. */
function refuseUnwritable(principal: Principal, name: string): void {
  if (!allows(principal, 'write', name)) authorizeName(principal, 'write', name);
}

/** An id lets any writer complete its upload, and a part's hashes tell of its content. So a caller that only writes gets just its own. */
function mayKnow(principal: Principal, { name, by }: UploadRow): boolean {
  return seesDigests(principal, name, decodeWriter(by));
}
