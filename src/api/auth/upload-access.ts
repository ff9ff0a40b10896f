// Applies the rights of namespaces to upload sessions. Any writer that has a session's random ID can continue it, because
// a client may renew its token, or get the ID from its backend. The ID alone reveals nothing of the content.

import { withheldHash } from '../../base/digest.js';
import type { StoredFile } from '../../names/file/file-info.js';
import type { SessionRights, UploadSessions } from '../../names/file/session/upload-sessions.js';
import { noSuchUpload } from '../../names/file/session/upload-writer.js';
import type { VersionOptions } from '../../names/file/version-options.js';
import { authorizeFound } from './file-access.js';
import { allows, type DataOperation, type Grant, namespacesOf, ownRights } from './grants.js';
import { authorizeName, isLink, needsName, operationOf, type Permission, type Principal } from './principal.js';
import { seesDigests } from './visible-hash.js';
import { isWriter } from './writers.js';

type Origins = Pick<UploadSessions, 'originOf'>;

/** The caller with its rights on sessions. A public namespace opens those only to its writers, which list them to resume. */
export function forSessions(principal: Principal): Principal {
  const written = (principal.grants ?? [])
    .filter(({ namespace }) => allows(principal, 'read', namespace) && allows(principal, 'write', namespace))
    .map(({ namespace }): Grant => ({ namespace, operations: ['read'] }));
  return { ...principal, grants: [...ownRights(principal).grants, ...written] };
}

/** The rights are only reported, so a running call does not depend on them. */
export function sessionRights(principal: Principal): SessionRights {
  const { call: _, ...rights } = forSessions(principal);
  return { lists: namespacesOf(rights, 'read'), aborts: namespacesOf(rights, 'write') };
}

export async function authorizeUpload(
  uploads: Origins,
  principal: Principal,
  need: Permission,
  uploadId: string,
): Promise<void> {
  const operation = operationOf(need) as DataOperation;
  if (!needsName(principal, operation) && !needsName(principal, 'read')) {
    // The name is needed only if the caller loses its role during the request.
    const origin = principal.call && (await uploads.originOf(uploadId).catch(() => undefined));
    return authorizeName(principal, operation, origin?.name ?? '');
  }
  const missing = () => noSuchUpload(uploadId);
  const origin = await uploads.originOf(uploadId);
  if (origin === undefined) throw missing();
  const { name, creator } = origin;
  if (need !== 'resume:name' || !allows(principal, 'write', name))
    authorizeFound(operation === 'read' ? forSessions(principal) : principal, operation, name, missing);
  // The ID of a link's session follows from the link's terms, which another writer can guess.
  if (isLink(creator) && !isLink(principal) && !allows(principal, 'read', name)) throw missing();
}

/** Whether the caller may learn the digests of the session's bytes. */
export async function seesUploadedContent(uploads: Origins, principal: Principal, uploadId: string): Promise<boolean> {
  if (!needsName(principal, 'read')) return true;
  const origin = await uploads.originOf(uploadId);
  return origin !== undefined && seesDigests(principal, origin.name, origin.creator);
}

/** Whether the caller may read the session's tus metadata. A public namespace publishes only the file. */
export async function seesUploadMetadata(uploads: Origins, principal: Principal, uploadId: string): Promise<boolean> {
  if (!needsName(principal, 'read')) return true;
  const origin = await uploads.originOf(uploadId);
  return (
    origin !== undefined && (allows(ownRights(principal), 'read', origin.name) || isWriter(principal, origin.creator))
  );
}

/**
 * What the caller may see of a completed session. The version's writer is the session's creator. A completion that has
 * passed with a checksum proves that its caller has the content.
 */
export function visibleUpload(
  principal: Principal,
  file: StoredFile,
  { expectedSha256 }: Pick<VersionOptions, 'expectedSha256'>,
): StoredFile {
  if (expectedSha256 !== undefined || seesDigests(principal, file.name, file.writer)) return file;
  return { ...file, manifest: withheldHash, chunks: [] };
}
