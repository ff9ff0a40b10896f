// DeleteObject and DeleteObjects. They delete a file as `DELETE /files` does, or one version of it. A missing key is no error.

import { concurrently } from '../../base/async/concurrently.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { childrenNamed, textOf, type XmlElement } from '../../lib/object-store/s3/xml.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import { refusalMark } from '../audit/audit-entry.js';
import { isServerFault, publicMessage } from '../common/error-map.js';
import type { Preconditions } from '../http/conditions.js';
import type { Exchange } from '../http/exchange.js';
import type { HttpResponse } from '../http/response.js';
import { whenFile } from '../http/v1/when-file.js';
import { checksumsIn } from './checksums.js';
import { readDocument } from './payload.js';
import { versionNumberOf } from './query.js';
import { errorElements, S3Error } from './s3-error.js';
import { authorizeKey, conditionsOf, fileTags, type WriteRequest } from './write-request.js';
import { element, xmlResponse } from './xml.js';

/** Amazon's limit. */
const deletedKeysCountMax = 1000;
const deletesConcurrencyMax = 64;

type Files = Pick<NamedFiles, 'deleteByName' | 'deleteVersion'>;

interface Deletion {
  readonly key: string;
  readonly versionId: string | null | undefined;
  readonly preconditions: Preconditions | undefined;
}

export async function deleteObject(files: Files, { exchange, key }: WriteRequest): Promise<HttpResponse> {
  exchange.subjectName = key;
  const versionId = exchange.query.get('versionId');
  if (versionId) exchange.auditDetails = { version_id: versionId };
  await deleteKey(files, exchange, { key, versionId, preconditions: conditionsOf(exchange) });
  return { status: 204, headers: versionId ? { 'x-amz-version-id': versionId } : {} };
}

export async function deleteObjects(files: Files, request: WriteRequest): Promise<HttpResponse> {
  const { exchange, amz } = request;
  const document = await readDocument(
    request,
    { root: 'Delete', entriesCountMax: deletedKeysCountMax },
    checksumsIn(amz),
  );
  const deletions = childrenNamed(document, 'Object').map(deletionOf);
  if (deletions.length === 0 || deletions.length > deletedKeysCountMax)
    throw new S3Error('MalformedXML', `the request must list from 1 to ${deletedKeysCountMax} objects`);
  const isQuiet = textOf(document, 'Quiet')?.trim() === 'true';
  const names: string[] = [];
  exchange.auditDetails = { names };
  const results = await concurrently(deletions, deletesConcurrencyMax, undefined, async (deletion) => {
    const target = element('Key', deletion.key) + element('VersionId', deletion.versionId ?? undefined);
    try {
      if (await deleteKey(files, exchange, deletion))
        names.push(deletion.versionId ? `${deletion.key}?versionId=${deletion.versionId}` : deletion.key);
      return isQuiet ? '' : `<Deleted>${target}</Deleted>`;
    } catch (error) {
      if (isServerFault(errorCode(error))) exchange.fault ??= error;
      exchange.refusal ??= refusalMark(error);
      return `<Error>${target}${errorElements(errorCode(error), publicMessage(error), error)}</Error>`;
    }
  });
  return xmlResponse('DeleteResult', results.join(''));
}

function deletionOf(object: XmlElement): Deletion {
  const other = object.children.find(({ name }) => !['Key', 'VersionId', 'ETag'].includes(name));
  if (other !== undefined)
    throw new CairnError('unimplemented', `a delete cannot obey the condition ${other.name}: use ETag`);
  const [key, tag] = [textOf(object, 'Key'), textOf(object, 'ETag')];
  if (key === undefined) throw new S3Error('MalformedXML', 'each Object needs a Key');
  const preconditions = tag === undefined ? undefined : { method: 'DELETE', headers: { 'if-match': fileTags(tag) } };
  return { key, versionId: textOf(object, 'VersionId'), preconditions };
}

/** Returns whether the file or the version existed. */
async function deleteKey(
  files: Files,
  exchange: Exchange,
  { key, versionId, preconditions }: Deletion,
): Promise<boolean> {
  authorizeKey(exchange, 'delete', key);
  const [version, when] = [versionNumberOf(versionId || undefined), whenFile(preconditions)];
  return (version === undefined ? files.deleteByName(key, when) : files.deleteVersion(key, version, when)).then(
    () => true,
    (error: unknown) => (errorCode(error) === 'not_found' ? false : Promise.reject(error)),
  );
}
