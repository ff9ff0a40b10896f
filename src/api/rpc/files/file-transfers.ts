// The calls of FileService that look up one file or carry content. They run in any thread, for the general handler and the fast path.

import { CairnError, errorCode } from '../../../base/errors.js';
import type { ByteRange } from '../../../base/range.js';
import type {
  GetFileRequest,
  ReadFileRequest,
  UploadFilePartRequest,
  WriteFileRequest,
} from '../../../gen/cairn/v1/file_service_pb.js';
import type { FileDigests } from '../../../names/file/file-digests.js';
import { type FileInfo, nameNotFound } from '../../../names/file/file-info.js';
import { checkFileName } from '../../../names/file/file-name.js';
import { ifMatch } from '../../../names/file/if-match.js';
import type { NamedFiles } from '../../../names/file/named-files.js';
import type { UploadRepeat, UploadRepeats } from '../../../names/file/session/upload-repeats.js';
import type { UploadSessions } from '../../../names/file/session/upload-sessions.js';
import { slicesOf } from '../../../names/file/upload-file.js';
import { openFileAs } from '../../auth/file-access.js';
import type { DataOperation } from '../../auth/grants.js';
import { authorizeName, type Principal } from '../../auth/principal.js';
import { authorizeUpload } from '../../auth/upload-access.js';
import { seesDigests } from '../../auth/visible-hash.js';
import { repeatMessage, uploadMessage, versionMessage, versionOptions } from './file-messages.js';

export interface FileTransferDeps {
  readonly files: Pick<NamedFiles, 'findByName' | 'open' | 'openVersion' | 'upload'> & {
    readonly digests: Pick<FileDigests, 'ofIntact'>;
  };
  readonly sessions: Pick<UploadSessions, 'originOf' | 'append'> & {
    readonly repeats: Pick<UploadRepeats, 'find' | 'addPart'>;
  };
}

/** Throws unless the name is valid, and the caller may do this to it. */
export function admitName(principal: Principal, operation: DataOperation, name: string, field = 'name'): void {
  checkFileName(name, field);
  authorizeName(principal, operation, name);
}

/** Finds a version that the caller may read. Throws `not_found`. */
export async function findVersion(
  { files }: FileTransferDeps,
  { name, version }: { readonly name: string; readonly version?: bigint },
  principal: Principal,
): Promise<FileInfo> {
  admitName(principal, 'read', name);
  const latest = await files.findByName(name);
  if (latest === undefined) throw nameNotFound(name);
  if (!version || Number(version) === latest.version) return latest;
  if (version > latest.version) throw new CairnError('not_found', `${JSON.stringify(name)} has no version ${version}`);
  return (await openFileAs(files, principal, latest.fileId, { version: Number(version) })).info;
}

export async function getFile(
  deps: FileTransferDeps,
  request: GetFileRequest,
  call: { readonly principal: Principal; readonly signal: AbortSignal },
) {
  const info = await findVersion(deps, request, call.principal);
  const digest = request.withBlake3 ? await deps.files.digests.ofIntact(info, call.signal) : undefined;
  return { file: versionMessage(info), ...(digest && { blake3: digest.hash }) };
}

/** Checks the read's condition, and clips its range to the file. */
export function requestedRange({ offset, length, ifMatch: etag }: ReadFileRequest, info: FileInfo): ByteRange {
  ifMatch(etag)?.(info);
  const { size } = info;
  if (offset > size) throw new CairnError('out_of_range', `offset ${offset} is outside the file of ${size} bytes`);
  return { start: Number(offset), end: length === undefined ? size : Math.min(size, Number(offset + length)) };
}

/** The whole content has arrived, so the file is stored even if the client disconnects. */
export async function writeFile({ files }: FileTransferDeps, request: WriteFileRequest, principal: Principal) {
  const { name, data } = request;
  admitName(principal, 'write', name);
  const options = { expectedSize: data.length, ...versionOptions(request, principal) };
  return { file: versionMessage(await files.upload(name, data, options)) };
}

export async function uploadFilePart(deps: FileTransferDeps, request: UploadFilePartRequest, principal: Principal) {
  const { sessions } = deps;
  const { uploadId, offset, data } = request;
  await authorizeUpload(sessions, principal, 'write:name', uploadId);
  try {
    return { upload: uploadMessage(await sessions.append(uploadId, Number(offset), slicesOf(data))) };
  } catch (error) {
    const repeat = errorCode(error) === 'not_found' ? await sessions.repeats.find(uploadId) : undefined;
    if (repeat === undefined) throw error;
    return { upload: await repeatPart(deps, repeat, request, principal) };
  }
}

/** Compares a part of a completed upload with its version. */
async function repeatPart(
  { files, sessions }: FileTransferDeps,
  repeat: UploadRepeat,
  { offset, data }: UploadFilePartRequest,
  principal: Principal,
) {
  const { uploadId, file } = repeat;
  const range = { start: Number(offset), end: Number(offset) + data.length };
  let [at, isEqual] = [0, true];
  // This reads on after a difference, so that the duration does not reveal its place.
  for await (const piece of range.end > file.size ? [] : files.openVersion(file).bytes(range, { recycles: true })) {
    if (Buffer.compare(piece, data.subarray(at, at + piece.length)) !== 0) isEqual = false;
    at += piece.length;
  }
  const withholdsVerdict = !seesDigests(principal, file.name, file.writer);
  await sessions.repeats.addPart(uploadId, file.size, { isEqual, withholdsVerdict, ...range });
  return repeatMessage({ ...repeat, offset: range.end });
}
