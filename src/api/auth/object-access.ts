// Applies a caller's rights to blobs that it addresses by SHA-256. Unless the caller may read the whole store, a recorded
// git-lfs object exists for it only if it may read one of the object's repositories, or has uploaded the bytes. For a
// caller that reads only because a namespace is public, no other blob exists.

import { hash } from 'node:crypto';
import type { BlobHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { LfsAccess, LfsReaders } from '../../base/names/lfs-access.js';
import type {
  BlobSource,
  NamedBlob,
  NamedBlobs,
  OpenOptions,
  StatOptions,
  WriteManyOptions,
  WriteOptions,
} from '../../base/store/blob-store.js';
import { allows, namespacesOf } from './grants.js';
import { needsName, type Principal } from './principal.js';

/** Returns the dependencies with which a call uses SHA-256 hashes. */
export function forCaller<Deps extends { readonly sha256: NamedBlobs; readonly lfsAccess: LfsAccess }>(
  deps: Deps,
  principal: Principal,
): Deps {
  if (!needsName(principal, 'read')) return deps;
  return { ...deps, sha256: new VisibleObjects(deps.sha256, deps.lfsAccess, principal) };
}

export function mayReadObject(principal: Principal, readers: LfsReaders | undefined): boolean {
  if (readers === undefined) return !principal.isPublicOnly;
  if (!needsName(principal, 'read')) return true;
  const { repositories, uploaders } = readers;
  return repositories.some((name) => allows(principal, 'read', name)) || uploaders.includes(uploaderId(principal));
}

/** Lets the caller read these objects, whose bytes it has proven to have. */
export async function recordUploads(access: LfsAccess, principal: Principal, oids: readonly BlobHash[]): Promise<void> {
  if (!needsName(principal, 'read')) return;
  // Only a recorded object has uploaders.
  const hidden = await findHidden(access, { ...principal, isPublicOnly: undefined }, oids);
  for (const oid of hidden) await access.addUploader(oid, uploaderId(principal));
}

export function isUploaderId(text: string): boolean {
  return /^[0-9a-f]{32}$/.test(text);
}

/** The name alone would not do: the scoped tokens of one account may belong to different teams. */
function uploaderId(principal: Principal): string {
  return hash('sha256', JSON.stringify([principal.name, namespacesOf(principal, 'cache')])).slice(0, 32);
}

/** Returns elements of `oids`, not copies. */
async function findHidden(access: LfsAccess, principal: Principal, oids: readonly BlobHash[]): Promise<BlobHash[]> {
  const candidates = oids.filter((oid) => principal.isPublicOnly || access.mayBeRecorded(oid));
  if (candidates.length === 0) return candidates;
  const readers = await access.readersOf(candidates);
  return candidates.filter((_, index) => !mayReadObject(principal, readers[index]));
}

class VisibleObjects implements NamedBlobs {
  readonly hashName = 'sha256';

  constructor(
    private readonly store: NamedBlobs,
    private readonly access: LfsAccess,
    private readonly principal: Principal,
  ) {}

  /** Checks after the lookup, from which a tier learns the readers too. */
  async stat(oids: readonly BlobHash[], options?: StatOptions) {
    const stats = await this.store.stat(oids, options).catch(async (error: unknown) => {
      // The error may name the BLAKE3 hash of a hidden object.
      const hidden = new Set(await findHidden(this.access, this.principal, oids));
      if (hidden.size === 0) throw error;
      const visible = oids.filter((oid) => !hidden.has(oid));
      const found = (await this.store.stat(visible, options)).values();
      return oids.map((oid) => (hidden.has(oid) ? undefined : found.next().value));
    });
    const present = oids.filter((_, index) => stats[index] !== undefined);
    const hidden = new Set(await findHidden(this.access, this.principal, present));
    return hidden.size === 0 ? stats : stats.map((stat, index) => (hidden.has(oids[index]!) ? undefined : stat));
  }

  async open(oid: BlobHash, options?: OpenOptions) {
    const isHidden = async () => (await findHidden(this.access, this.principal, [oid])).length > 0;
    if (!this.access.isRemote) return (await isHidden()) ? undefined : this.store.open(oid, options);
    const handle = await this.store
      .open(oid, options)
      .catch(async (error: unknown) => ((await isHidden()) ? undefined : Promise.reject(error)));
    let isVisible = false;
    try {
      isVisible = handle !== undefined && !(await isHidden());
    } finally {
      if (!isVisible) await handle?.close();
    }
    return isVisible ? handle : undefined;
  }

  readNow(oid: BlobHash, target: Uint8Array) {
    return this.principal.isPublicOnly || this.access.mayBeRecorded(oid)
      ? undefined
      : this.store.readNow?.(oid, target);
  }

  async write(source: BlobSource, options: WriteOptions = {}) {
    const oid = options.expect?.hash;
    if (oid === undefined || !this.access.mayBeRecorded(oid)) return this.store.write(source, options);
    const result = await this.store.write(source, { ...options, readsAll: true });
    await recordUploads(this.access, this.principal, [oid]);
    return result;
  }

  async writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions) {
    const results = await this.store.writeMany(blobs, options);
    const stored = results.flatMap((result) => (result instanceof CairnError ? [] : [result.digest.hash]));
    await recordUploads(this.access, this.principal, stored);
    return results;
  }
}
