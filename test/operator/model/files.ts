// The routes of files.

import { hash } from 'node:crypto';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { CairnError } from '../../../src/base/errors.js';
import { FileService } from '../../../src/gen/cairn/v1/file_service_pb.js';
import { s3Ok, s3Tag } from '../../support/access/s3-refusal.js';
import { formHeaders, formOf } from '../../support/protocols/multipart.js';
import type { S3Request } from '../../support/protocols/s3-client.js';
import { fieldOf } from '../../support/protocols/s3-writer.js';
import { type Connection, collect, refuseNumbered } from './connection.js';
import { bytesOf, readDirectory, writeDirectory } from './contents.js';
import type { Kind, Listed, ReadRoute, Write, WriteRoute } from './kind.js';

export const tus = { 'tus-resumable': '1.0.0' };

const ifExists = ({ ifNew }: Write) => (ifNew ? ('fail' as const) : ('version' as const));
const ifMatchHeader = ({ ifLatest }: Write) => ({ ...(ifLatest && { 'if-match': `"${ifLatest.digest}"` }) });
const ifMatchField = ({ ifLatest }: Write) => ({ ...(ifLatest && { ifMatch: ifLatest.digest }) });
const versionQuery = (version?: Listed) => (version ? `?version=${version.number}` : '');

/** The session of a failed upload, which stays open for its sender by design. */
export class OpenSession extends Error {
  constructor(
    readonly uploadId: string,
    cause: unknown,
  ) {
    super(`the session ${uploadId} has failed`, { cause });
  }
}

async function inSession(
  via: Connection,
  uploadId: string,
  { content }: Write,
  sendPart: (data: Buffer, offset: number) => Promise<unknown>,
  complete?: () => Promise<unknown>,
): Promise<void> {
  const bytes = bytesOf(content);
  const partBytes = Math.max(2000, Math.ceil(bytes.length / 2));
  try {
    for (let at = 0; at < bytes.length; at += partBytes) await sendPart(bytes.subarray(at, at + partBytes), at);
    if (complete === undefined) return;
    await via.beforeBody?.();
    await complete();
  } catch (cause) {
    throw new OpenSession(uploadId, cause);
  }
}

function tusUpload(path: string): WriteRoute {
  return {
    async send(via, write) {
      const checksum = hash('sha256', bytesOf(write.content), 'base64');
      const { headers } = await via.send(`POST ${path}`, '', {
        ...tus,
        'upload-length': `${write.content.size}`,
        'upload-metadata': `filename ${btoa(write.name)},checksum ${checksum}`,
      });
      const uploadId = `${headers.location}`.split('/').at(-1)!;
      await inSession(via, uploadId, write, (data, offset) =>
        via.send(`PATCH /api/v1/tus/${uploadId}`, data, {
          ...tus,
          'upload-offset': `${offset}`,
          'content-type': 'application/offset+octet-stream',
        }),
      );
    },
  };
}

const s3Conditions = ({ ifNew, ifLatest }: Write) => ({
  ...(ifNew && { 'if-none-match': '*' }),
  ...(ifLatest && { 'if-match': s3Tag(ifLatest.digest) }),
});

/** The model's contents are too small for a second part. */
export async function putOnePart({ s3Writer: s3 }: Connection, name: string, request: S3Request, headers = {}) {
  const uploadId = fieldOf(await s3Ok(s3.create(name)), 'UploadId')!;
  try {
    const part = await s3Ok(s3.part(name, uploadId, 1, request));
    const etag = fieldOf(part, 'ETag') ?? part.headers.etag!;
    return await s3Ok(s3.complete(name, uploadId, [{ number: 1, etag }], headers));
  } catch (cause) {
    throw new OpenSession(uploadId, cause);
  }
}

const uploadLink = (via: Connection, { name, content, ifNew }: Write) =>
  via.link({ uploadFile: name, bytesMax: content.size + 1, overwrite: !ifNew });

const writes: Record<string, WriteRoute> = {
  'PUT /files/{name...}': {
    conditions: ['ifNew', 'ifLatest'],
    send: (via, write) =>
      via.send(`PUT /files/${write.name}?if_exists=${ifExists(write)}`, bytesOf(write.content), ifMatchHeader(write)),
  },
  'POST /api/v1/files': {
    conditions: ['ifNew', 'ifLatest'],
    send: (via, write) =>
      via.send(
        `POST /api/v1/files?if_exists=${ifExists(write)}`,
        formOf({ name: write.name, content: bytesOf(write.content) }),
        { ...formHeaders, ...ifMatchHeader(write) },
      ),
  },
  'POST /api/v1/uploads': {
    conditions: ['ifNew', 'ifLatest'],
    async send(via, write) {
      const terms = { file_name: write.name, file_size: write.content.size, if_exists: ifExists(write) };
      const { upload_id } = await via.data<{ upload_id: string }>('POST /api/v1/uploads', terms);
      const path = `/api/v1/uploads/${upload_id}`;
      await inSession(
        via,
        upload_id,
        write,
        (data, offset) => via.send(`PUT ${path}?offset=${offset}`, data),
        () => via.send(`POST ${path}/complete`, undefined, ifMatchHeader(write)),
      );
    },
  },
  'POST /api/v1/files/batch': {
    conditions: ['ifNew'],
    async send(via, write) {
      const form = formOf({ name: write.name, content: bytesOf(write.content) });
      refuseNumbered((await via.send(`POST /api/v1/files/batch?if_exists=${ifExists(write)}`, form, formHeaders)).text);
    },
  },
  'POST /api/v1/tus': tusUpload('/api/v1/tus'),
  'POST /api/v1/tus/': tusUpload('/api/v1/tus/'),
  'LMOF UPLOAD': {
    conditions: ['ifNew'],
    send: (via, write) =>
      via.lmof('UPLOAD', {
        file_name: write.name,
        file_content: bytesOf(write.content).toString('base64'),
        if_exists: ifExists(write),
      }),
  },
  WriteFile: {
    conditions: ['ifNew', 'ifLatest'],
    send: (via, write) =>
      via.rpc(FileService).writeFile({
        name: write.name,
        data: bytesOf(write.content),
        failIfExists: write.ifNew,
        ...ifMatchField(write),
      }),
  },
  CreateFileUpload: {
    conditions: ['ifNew', 'ifLatest'],
    async send(via, write) {
      const files = via.rpc(FileService);
      const terms = { name: write.name, size: BigInt(write.content.size), failIfExists: write.ifNew };
      const { uploadId } = (await files.createFileUpload(terms)).upload!;
      await inSession(
        via,
        uploadId,
        write,
        (data, offset) => files.uploadFilePart({ uploadId, data, offset: BigInt(offset) }),
        () => files.completeFileUpload({ uploadId, ...ifMatchField(write) }),
      );
    },
  },
  'PUT /links/upload/{token}': {
    conditions: ['ifNew'],
    send: async (via, write) => via.send(`PUT ${await uploadLink(via, write)}`, bytesOf(write.content)),
  },
  'POST /links/upload/{token}/session': {
    conditions: ['ifNew'],
    async send(via, write) {
      const path = `${await uploadLink(via, write)}/session`;
      const terms = { file_size: write.content.size, concurrent: true };
      const { upload_id } = await via.data<{ upload_id: string }>(`POST ${path}`, terms);
      await inSession(
        via,
        upload_id,
        write,
        (data, offset) => via.send(`PUT ${path}?upload_id=${upload_id}&offset=${offset}`, data),
        () => via.send(`POST ${path}/complete?upload_id=${upload_id}`),
      );
    },
  },
  'S3 PutObject': {
    conditions: ['ifNew', 'ifLatest'],
    send: (via, write) => s3Ok(via.s3Writer.put(write.name, bytesOf(write.content), s3Conditions(write))),
  },
  'S3 UploadPart': {
    conditions: ['ifNew', 'ifLatest'],
    send: (via, write) => putOnePart(via, write.name, { body: bytesOf(write.content) }, s3Conditions(write)),
  },
  'files.upload': {
    conditions: ['ifNew', 'ifLatest'],
    reusesBytes: true,
    send: async (via, write) =>
      (await via.files()).upload(write.name, bytesOf(write.content), {
        ...(write.ifNew && { ifExists: 'fail' }),
        ...ifMatchField(write),
      }),
  },
  'files.uploadFile, Assemble': {
    reusesBytes: true,
    send: async (via, { name, content }) =>
      (await via.files()).uploadFile(name, join(await writeDirectory(via.newPath(), content.files), 'content')),
  },
};

const reads: Record<string, ReadRoute> = {
  GET: async (via, name, version) => ({ content: await via.download(`/files/${name}${versionQuery(version)}`) }),
  link: async (via, file, version) => ({
    content: await via.download(await via.link({ file, version: version?.number })),
  }),
  async ReadFile(via, name, version) {
    const responses = await collect(via.rpc(FileService).readFile({ name, version: BigInt(version?.number ?? 0) }));
    return { content: Buffer.concat(responses.map(({ data }) => data)) };
  },
  async 'LMOF DOWNLOAD'(via, name, version) {
    const fileId = version?.fileId ?? (await via.rpc(FileService).listFileVersions({ name })).versions[0]!.fileId;
    const request = { file_id: fileId, version: version?.number };
    const { file_content } = await via.lmof<{ file_content: string }>('DOWNLOAD', request);
    return { content: Buffer.from(file_content, 'base64') };
  },
  'S3 GetObject': async (via, name, version) => ({
    content: (await s3Ok(via.s3Writer.get(name, { query: { versionId: version && `${version.number}` } }))).bytes,
  }),
  download: async (via, name, version) => ({
    content: Buffer.from(await (await via.files()).download(name, { version: version?.number })),
  }),
  /** The latest version is the base of a delta. */
  async 'download to a file'(via, name, version) {
    const directory = await writeDirectory(via.newPath(), { content: Buffer.alloc(0) });
    const to = pathToFileURL(join(directory, 'content'));
    if (version !== undefined) await (await via.files()).download(name, { to }).catch(() => {});
    await (await via.files()).download(name, { to, version: version?.number });
    return readDirectory(directory);
  },
};

export const file: Kind = {
  name: 'file',
  family: 'versions',
  newContent: (contents, base) => contents.plain(base),
  writes,
  reads,
  removals: {
    DELETE: (via, name) => via.send(`DELETE /files/${name}`),
    DeleteFile: (via, name) => via.rpc(FileService).deleteFile({ name }),
    'S3 DeleteObject': (via, name) => s3Ok(via.s3Writer.delete(name)),
    'S3 DeleteObjects': (via, name) => s3Ok(via.s3Writer.deleteMany([name])),
  },
  async list(via, name) {
    const { versions, nextPageToken } = await via.rpc(FileService).listFileVersions({ name, pageSize: 100 });
    if (nextPageToken !== '') throw new CairnError('too_large', 'the model lists only one page of versions');
    return versions.reverse().map(({ version, etag, fileId }) => ({ number: Number(version), digest: etag, fileId }));
  },
  prune: (via, _, { fileId }, last) => via.send(`POST /api/v1/files/${fileId}/versions/prune`, { keep_last: last }),
};
