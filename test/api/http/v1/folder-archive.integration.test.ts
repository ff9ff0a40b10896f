import { expect, it } from 'vitest';
import { unrestrictedPrincipal } from '../../../../src/api/auth/principal.js';
import type { Exchange } from '../../../../src/api/http/exchange.js';
import type { BodyPieces } from '../../../../src/api/http/response.js';
import { folderArchive } from '../../../../src/api/http/v1/folder-archive.js';
import { withFiles } from '../../../support/file-service.js';

it('aborts if a file leaves the folder after the response has begun', () =>
  withFiles(async ({ files }) => {
    await files.upload('from/a', Buffer.from('a'));
    const { fileId } = await files.upload('from/b', Buffer.from('b'));
    const exchange = { principal: unrestrictedPrincipal, signal: new AbortController().signal, supportsChunked: true };
    const body = (await folderArchive(files, exchange as Exchange, { prefix: 'from/' })).body as BodyPieces;
    await files.mover.rename(fileId, 'to/b', () => {});
    const readAll = async () => {
      while ((await body.next()) !== undefined);
    };
    await expect(readAll()).rejects.toMatchObject({ code: 'conflict' });
  }));
