// The equivalent of `metadata-known` for a bucket. It is stored in the bucket, so that servers with empty disks can
// read it. Objects are immutable, so the value is in the name, `known/REVISION-ID`, and the greatest name wins.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import type { KnownMetadata, KnownMetadataStorage } from '../../store/gc/known-metadata.js';

const folder = 'known/';
const nameOf = ({ id, revision }: KnownMetadata) => `${folder}${String(revision).padStart(16, '0')}-${id}`;

export function knownMetadataObject(
  objects: Pick<ObjectStore, 'list' | 'put' | 'delete'>,
  clock: Pick<Clock, 'monotonic'>,
): KnownMetadataStorage {
  let written: (KnownMetadata & { readonly at: number }) | undefined;
  async function readNames(): Promise<string[]> {
    const names: string[] = [];
    for await (const { name } of objects.list(folder)) names.push(name);
    return names;
  }
  return {
    async read() {
      const name = (await readNames()).sort().at(-1);
      if (name === undefined) return undefined;
      const [, revision, id] = /^known\/(\d{16})-(.+)$/.exec(name) ?? [];
      if (id === undefined)
        throw new CairnError('corrupt', `the bucket has an object ${name} that Cairn did not write`);
      return { id, revision: Number(revision) };
    },
    async write(known, isUsual) {
      const at = clock.monotonic();
      const isSameStill = known.id === written?.id && known.revision >= written.revision;
      // Requests cost money, and a revision that is an hour old is recent enough.
      if (isUsual && isSameStill && at - written!.at < limits.bucketRevisionMarkerMilliseconds) return;
      const name = nameOf(known);
      const others = (await readNames()).filter((other) => other !== name);
      // Some object stores do not keep empty objects.
      await objects.put(name, [Buffer.from('\n')]);
      if (others.length > 0) await objects.delete(others);
      written = { ...known, at };
    },
  };
}
