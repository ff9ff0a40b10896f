import { expect, it, onTestFinished, vi } from 'vitest';
import { unrestrictedPrincipal } from '../../../../src/api/auth/principal.js';
import type { Exchange } from '../../../../src/api/http/exchange.js';
import type { BodyPieces } from '../../../../src/api/http/response.js';
import { folderArchive } from '../../../../src/api/http/v1/folder-archive.js';
import type { NamedFiles } from '../../../../src/names/file/named-files.js';
import { withFiles } from '../../../support/servers/file-service.js';
import { openRetained } from '../../../support/servers/retained.js';

async function beginArchive(files: NamedFiles): Promise<BodyPieces> {
  const exchange = { principal: unrestrictedPrincipal, signal: new AbortController().signal, supportsChunked: true };
  return (await folderArchive(files, exchange as Exchange, { prefix: 'from/' })).body as BodyPieces;
}

async function textOf(body: BodyPieces): Promise<string> {
  let text = '';
  for (let piece = await body.next(); piece !== undefined; piece = await body.next()) text += Buffer.from(piece);
  await body.close();
  return text;
}

it('has the files that are moved or deleted after the response has begun', async () => {
  const { files, collector, plain } = await openRetained();
  onTestFinished(() => collector.close());
  const moved = await files.upload('from/a', Buffer.from('moved'));
  const deleted = await files.upload('from/b', Buffer.from('deleted'));
  const body = await beginArchive(files);
  await files.mover.rename(moved.fileId, 'to/a', () => {});
  await files.delete(deleted.fileId);
  await collector.collectAll();
  expect(await textOf(body)).toMatch(/moved.*deleted/s);
  await collector.collectAll();
  expect(await plain.stat([deleted.manifest])).toEqual([undefined]);
});

it('aborts if a file leaves a folder that is too large to hold', () =>
  withFiles(async ({ files }) => {
    await files.upload('from/a', Buffer.from('a'));
    const file = await files.upload('from/b', Buffer.from('b'));
    vi.spyOn(files, 'scan').mockImplementationOnce(async function* () {
      yield Array.from({ length: 20_001 }, () => file);
    });
    const body = await beginArchive(files);
    await files.mover.rename(file.fileId, 'to/b', () => {});
    await expect(textOf(body)).rejects.toMatchObject({ code: 'conflict' });
  }));
