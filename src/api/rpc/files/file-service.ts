// cairn.v1.FileService: named files, over the same code and the same checks as their HTTP routes.
// GetFile, ReadFile, WriteFile and UploadFilePart normally run ../fast-path/file-methods.ts.

import type { HandlerContext, ServiceImpl } from '@connectrpc/connect';
import { coverNothingUnder } from '../../../base/names/namespace.js';
import { writerProperty } from '../../../base/names/writer.js';
import type {
  CopyFileRequest,
  CreateFileUploadRequest,
  FileService,
  ListFileVersionsRequest,
  ListFolderRequest,
  ReadFileRequest,
  RenameFileRequest,
} from '../../../gen/cairn/v1/file_service_pb.js';
import { nameNotFound } from '../../../names/file/file-info.js';
import { checkFolder, destinationName } from '../../../names/file/file-name.js';
import { ifMatch } from '../../../names/file/if-match.js';
import type { NamedFiles } from '../../../names/file/named-files.js';
import type { UploadSessions } from '../../../names/file/session/upload-sessions.js';
import { namespacesOf } from '../../auth/grants.js';
import type { Principal } from '../../auth/principal.js';
import { authorizeUpload, sessionRights, visibleUpload } from '../../auth/upload-access.js';
import { visibleHash } from '../../auth/visible-hash.js';
import { visibleWriter } from '../../auth/writers.js';
import { principalOf } from '../call/call-state.js';
import { expiringField } from '../call/expiring-field.js';
import { pageCount, shortPageCount } from '../call/page-count.js';
import { decodePageToken, encodePageToken } from '../call/page-token.js';
import { repeatMessage, sha256Of, uploadMessage, versionMessage, versionOptions } from './file-messages.js';
import { admitName, findVersion, getFile, requestedRange, uploadFilePart, writeFile } from './file-transfers.js';

export interface FileCallDeps {
  readonly files: NamedFiles;
  readonly sessions: UploadSessions;
}

export function fileService(deps: FileCallDeps): ServiceImpl<typeof FileService> {
  const { files, sessions } = deps;
  return {
    getFile: (request, context) => getFile(deps, request, { principal: principalOf(context), signal: context.signal }),
    listFolder: (request, context) => listFolder(deps, request, principalOf(context)),
    listFileVersions: (request, context) => listVersions(deps, request, principalOf(context)),
    readFile: (request, context) => readFile(deps, request, context),
    writeFile: (request, context) => writeFile(deps, request, principalOf(context)),
    copyFile: (request, context) => copyFile(deps, request, context),
    renameFile: (request, context) => renameFile(deps, request, principalOf(context)),
    async deleteFile(request, context) {
      admitName(principalOf(context), 'delete', request.name);
      await files.deleteByName(request.name, ifMatch(request.ifMatch), request.purge);
      return {};
    },
    createFileUpload: (request, context) => createUpload(deps, request, context),
    uploadFilePart: (request, context) => uploadFilePart(deps, request, principalOf(context)),
    async getFileUpload({ uploadId }, context) {
      await authorizeUpload(sessions, principalOf(context), 'resume:name', uploadId);
      const repeat = await sessions.repeats.find(uploadId);
      return { upload: repeat ? repeatMessage(repeat) : uploadMessage(await sessions.info(uploadId)) };
    },
    async completeFileUpload(request, context) {
      await authorizeUpload(sessions, principalOf(context), 'write:name', request.uploadId);
      const options = { when: ifMatch(request.ifMatch), expectedSha256: sha256Of(request) };
      const file = await sessions.complete(request.uploadId, options);
      await sessions.repeats.end(request.uploadId);
      return { file: versionMessage(visibleUpload(principalOf(context), file, options)) };
    },
    async abortFileUpload({ uploadId }, context) {
      await authorizeUpload(sessions, principalOf(context), 'write:name', uploadId);
      if (!(await sessions.repeats.end(uploadId))) await sessions.abort(uploadId);
      return {};
    },
  };
}

const tokenAt = (list: string, position: string) => encodePageToken(list, Buffer.from(position));
const positionOf = (list: string, token: string) => token && Buffer.from(decodePageToken(list, token)).toString();

async function listFolder(
  { files }: FileCallDeps,
  { folder, pageSize, pageToken }: ListFolderRequest,
  principal: Principal,
) {
  checkFolder('folder', folder);
  const list = `folder ${folder}`;
  const within = namespacesOf(principal, 'read');
  const { entries, more } = await files.folder({
    prefix: folder,
    after: positionOf(list, pageToken),
    pageSize: pageCount(pageSize),
    within,
  });
  const last = entries.at(-1);
  return {
    files: entries.flatMap((entry) => ('file' in entry ? versionMessage(entry.file) : [])),
    folders: entries.flatMap((entry) => ('folder' in entry ? entry.folder : [])),
    nextPageToken: more && last ? tokenAt(list, 'file' in last ? last.file.name : last.folder) : '',
    unreadable: coverNothingUnder(within, folder),
  };
}

async function listVersions(deps: FileCallDeps, request: ListFileVersionsRequest, principal: Principal) {
  const { fileId, name } = await findVersion(deps, request, principal);
  const before = Number.parseInt(positionOf(fileId, request.pageToken), 10) || Number.POSITIVE_INFINITY;
  const { items, more, total } = await deps.files.versionsBefore(fileId, before, shortPageCount(request.pageSize));
  // The file may have got a name that the caller cannot read.
  if (items.some((info) => info.name !== name)) throw nameNotFound(name);
  return {
    versions: items.map((info) => ({ ...versionMessage(info), ...writerProperty(visibleWriter(principal, info)) })),
    nextPageToken: more ? tokenAt(fileId, `${items.at(-1)!.version}`) : '',
    totalCount: BigInt(total),
  };
}

async function* readFile(deps: FileCallDeps, request: ReadFileRequest, context: HandlerContext) {
  const info = await findVersion(deps, request, principalOf(context));
  const range = requestedRange(request, info);
  const file = versionMessage(info);
  if (range.start === range.end) {
    yield { file };
    return;
  }
  let isFirst = true;
  for await (const data of deps.files.openVersion(info).bytes(range, { signal: context.signal })) {
    yield isFirst ? { file, data } : { data };
    isFirst = false;
  }
}

async function createUpload({ sessions }: FileCallDeps, request: CreateFileUploadRequest, context: HandlerContext) {
  const [{ name }, size, principal] = [request, Number(request.size), principalOf(context)];
  admitName(principal, 'write', name);
  const { when: _, ...terms } = versionOptions(request, principal);
  const repeat = await sessions.repeats.begin(name, size, terms);
  if (repeat === undefined) {
    const options = { resumes: true, signal: context.signal, rights: sessionRights(principal), ...terms };
    return { upload: uploadMessage(await sessions.create(name, size, options)) };
  }
  const { file } = repeat;
  const manifest = visibleHash(principal, name, file.manifest, file.writer);
  return { upload: repeatMessage(repeat), file: versionMessage({ ...file, manifest }) };
}

async function copyFile(deps: FileCallDeps, request: CopyFileRequest, context: HandlerContext) {
  const principal = principalOf(context);
  const newName = destinationName(request.name, request.newName);
  admitName(principal, 'write', newName, 'new_name');
  const { manifest, contentType = '', s3Headers } = await findVersion(deps, request, principal);
  const isRestored = newName === request.name;
  const options = { signal: context.signal, isRestored, ...versionOptions({ contentType, ...request }, principal) };
  const release = deps.files.hold(manifest);
  const file = await deps.files.addStored(newName, manifest, { ...options, s3Headers }).finally(release);
  return { file: versionMessage(file), ...expiringField(isRestored ? await deps.files.expiring(file) : undefined) };
}

async function renameFile(deps: FileCallDeps, request: RenameFileRequest, principal: Principal) {
  const { name } = request;
  const newName = destinationName(name, request.newName);
  admitName(principal, 'delete', name);
  admitName(principal, 'write', newName, 'new_name');
  // This also requires `read`, which the caller may have under the new name.
  const { fileId } = await findVersion(deps, request, principal);
  const renamed = await deps.files.mover.rename(fileId, newName, (current) => {
    if (current?.name !== name) throw nameNotFound(name);
    ifMatch(request.ifMatch)?.(current);
  });
  return { file: versionMessage(renamed), ...expiringField(renamed.expiring) };
}
