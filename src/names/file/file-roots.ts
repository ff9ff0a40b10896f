// GC roots of file versions and unfinished uploads. They reference chunks, manifest nodes and upload tails.

import { type BlobHash, parseHash } from '../../base/digest.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { type ManifestBuilder, savedNodes } from '../../format/chunk/manifest-builder.js';
import type { ManifestNode } from '../../format/chunk/manifest-node.js';
import { manifestNodes } from '../../format/chunk/manifest-nodes.js';
import { keyText } from '../../meta/keys.js';
import type { RootDeps } from '../../store/gc/data-kind.js';
import type { Marks, Referrer, RootKind } from '../../store/gc/root.js';
import { deletedKeys } from './deleted-rows.js';
import { decodeFileRow, decodeVersionRow, fileKeys } from './file-rows.js';
import { decodePartRow, decodeUploadRow, uploadIdIn, uploadKeys } from './upload-rows.js';

const versionsPrefix = Buffer.from(fileKeys.allVersions()).toString();
const sessionsPrefix = Buffer.from(uploadKeys.sessions()).toString();
const chunksPrefix = Buffer.from(uploadKeys.allChunks()).toString();
const partsPrefix = Buffer.from(uploadKeys.allParts()).toString();

export function fileRoots({ store, kv }: RootDeps): RootKind {
  const idOf = (key: Uint8Array) => keyText(key).slice(versionsPrefix.length).split('/')[0]!;
  const nameOf = async (fileId: string) => {
    const file = await kv.get(fileKeys.byId(fileId));
    if (file !== undefined) return decodeFileRow(file.value).name;
    // No namespace covers this label, so only the readers of the whole store see it.
    const deleted = await kv.get(deletedKeys.nameOf(fileId));
    return deleted === undefined ? fileId : `(deleted) ${Buffer.from(deleted.value).toString()}`;
  };
  return {
    prefix: versionsPrefix,
    // Groups files by the first five hex digits of their random ids. That caps the groups at about a million, and
    // deleting a file rescans only the few others in its group.
    groupOf: (key) => key.slice(0, versionsPrefix.length + 7),
    holder: ({ key }) => ({ kind: 'file', id: idOf(key), name: () => nameOf(idOf(key)) }),
    root({ key, value }) {
      const { version, manifest } = decodeVersionRow(value);
      return {
        mark: (marks) => markManifest(store, manifest.root, marks),
        label: async () => ({ kind: 'file', name: await nameOf(idOf(key)), version: `${version}` }),
      };
    },
  };
}

export function uploadRoots({ store, kv }: RootDeps): RootKind[] {
  const nameOf = async (uploadId: string) => {
    const upload = await kv.get(uploadKeys.session(uploadId));
    return upload === undefined ? uploadId : decodeUploadRow(upload.value).name;
  };
  const ofSession = (referrerOf: (value: Uint8Array) => Referrer): Pick<RootKind, 'holder' | 'root'> => ({
    holder: ({ key }) => ({ kind: 'upload', id: uploadIdIn(key), name: () => nameOf(uploadIdIn(key)) }),
    root: ({ key, value }) => ({
      mark: referrerOf(value).mark,
      label: async () => ({ kind: 'upload', name: await nameOf(uploadIdIn(key)), item: uploadIdIn(key) }),
    }),
  });
  const uploads: RootKind = {
    prefix: chunksPrefix,
    groupOf: () => chunksPrefix,
    ...ofSession((value) => savedUploadReferrer(store, value)),
  };
  const parts: RootKind = {
    prefix: partsPrefix,
    // By the first two hex digits of the session's ID.
    groupOf: (key) => key.slice(0, partsPrefix.length + 4),
    ...ofSession((value) => manifestsReferrer(store, [decodePartRow(value).manifest.root])),
  };
  const tails: RootKind = {
    prefix: sessionsPrefix,
    groupOf: () => sessionsPrefix,
    root({ value }) {
      const { name, tail } = decodeUploadRow(value);
      return {
        async mark(marks) {
          if (tail?.blob !== undefined) marks.add(parseHash(tail.blob), tail.size);
          return true;
        },
        label: async () => ({ kind: 'upload', name }),
      };
    },
  };
  return [uploads, parts, tails];
}

/** The references of the file versions with these manifest roots. */
export function manifestsReferrer(store: Pick<BlobStore, 'open'>, roots: readonly BlobHash[]): Referrer {
  return {
    async mark(marks) {
      let isWhole = true;
      for (const root of roots) isWhole = (await markManifest(store, root, marks)) && isWhole;
      return isWhole;
    },
  };
}

/** The references of an upload session, from the saved nodes of its manifest. */
export function savedUploadReferrer(store: Pick<BlobStore, 'open'>, saved: Uint8Array): Referrer {
  return {
    async mark(marks) {
      let isWhole = true;
      for (const node of savedNodes(saved)) isWhole = (await markBelow(store, node, marks)) && isWhole;
      return isWhole;
    },
  };
}

/** The references of an upload in progress, evaluated on each call of `mark`. */
export function builderReferrer(store: Pick<BlobStore, 'open'>, builder: ManifestBuilder): Referrer {
  return {
    async mark(marks) {
      const { stored, open, nodes } = builder.soFar;
      for (const node of nodes) marks.add(node);
      for (const { digest } of open) marks.add(digest.hash);
      const roots = stored.map(({ root }) => root);
      return manifestsReferrer(store, roots).mark(marks);
    },
  };
}

async function markManifest(store: Pick<BlobStore, 'open'>, root: BlobHash, marks: Marks): Promise<boolean> {
  let isWhole = true;
  for await (const { node } of manifestNodes(store, root, { enters: (hash) => marks.enter(hash) })) {
    if (node === undefined) isWhole = false;
    else if ('chunks' in node) for (const { digest } of node.chunks) marks.add(digest.hash, digest.size);
  }
  return isWhole;
}

async function markBelow(store: Pick<BlobStore, 'open'>, node: ManifestNode, marks: Marks): Promise<boolean> {
  let isWhole = true;
  if ('chunks' in node) for (const { digest } of node.chunks) marks.add(digest.hash, digest.size);
  else for (const part of node.children) isWhole = (await markManifest(store, part.node, marks)) && isWhole;
  return isWhole;
}
