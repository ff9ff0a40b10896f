// Converts between the messages of FileService and the types of names/file.

import { formatHash } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { WriteFileRequest } from '../../../gen/cairn/v1/file_service_pb.js';
import type { FileInfo } from '../../../names/file/file-info.js';
import { ifMatch } from '../../../names/file/if-match.js';
import type { UploadRepeat } from '../../../names/file/session/upload-repeats.js';
import type { UploadInfo } from '../../../names/file/upload-rows.js';
import type { VersionOptions } from '../../../names/file/version-options.js';
import type { Principal } from '../../auth/principal.js';
import { writerOf } from '../../auth/writers.js';

const sha256Bytes = 32;

export function versionMessage(info: FileInfo) {
  return {
    fileId: info.fileId,
    name: info.name,
    version: BigInt(info.version),
    size: BigInt(info.size),
    contentType: info.contentType ?? '',
    createdMs: BigInt(info.createdAt),
    modifiedMs: BigInt(info.modifiedAt),
    etag: formatHash(info.manifest),
  };
}

export function uploadMessage({
  uploadId,
  name,
  size,
  offset,
  expiresAt,
}: Pick<UploadInfo, 'uploadId' | 'name' | 'size' | 'offset' | 'expiresAt'>) {
  return { uploadId, name, size: BigInt(size), offset: BigInt(offset), expiresAtMs: BigInt(expiresAt) };
}

export function repeatMessage({ uploadId, offset, expiresAt, file: { name, size } }: UploadRepeat) {
  return uploadMessage({ uploadId, name, size, offset, expiresAt });
}

/** A session keeps its key in a row that each part rewrites. */
const idempotencyKeyCharactersMax = 256;

type OptionFields = Pick<
  WriteFileRequest,
  'contentType' | 'failIfExists' | 'ifMatch' | 'idempotencyKey' | 'sha256' | 'copiesMin'
>;

/** In hex. Undefined if the field is empty. */
export function sha256Of({ sha256 }: Pick<OptionFields, 'sha256'>): string | undefined {
  if (sha256.length !== 0 && sha256.length !== sha256Bytes)
    throw new CairnError('invalid_argument', `sha256 must be ${sha256Bytes} bytes, not ${sha256.length}`);
  return sha256.toHex() || undefined;
}

export function versionOptions(request: OptionFields, principal: Principal): Required<VersionOptions> {
  if (request.idempotencyKey.length > idempotencyKeyCharactersMax)
    throw new CairnError(
      'invalid_argument',
      `idempotency_key must have at most ${idempotencyKeyCharactersMax} characters`,
    );
  return {
    contentType: request.contentType || undefined,
    ifExists: request.failIfExists ? 'fail' : 'version',
    when: ifMatch(request.ifMatch),
    idempotencyKey: request.idempotencyKey || undefined,
    expectedSha256: sha256Of(request),
    copiesMin: request.copiesMin || undefined,
    writer: writerOf(principal),
    s3Headers: undefined,
  };
}
