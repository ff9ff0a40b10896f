// Range downloads through intermediaries that behave like caches and proxies.

import { createServer, type IncomingHttpHeaders, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { fileHeaders } from '../../support/protocols/file-headers.js';

const content = Buffer.from(Array.from({ length: 100_000 }, (_, i) => i % 251));
const file = { file_id: 'f_000000000001', file_name: 'a', file_size: content.length, version: 1 };
const entry = { ...file, created_at: '', modified_at: '' };

const checkable = fileHeaders(content);

let respond: (response: ServerResponse, headers: IncomingHttpHeaders) => void;
let server: Server;
let files: FileClient;

beforeEach(async () => {
  server = createServer((request, response) => respond(response, request.headers)).listen(0, '127.0.0.1');
  await new Promise((resolve) => server.once('listening', resolve));
  files = new FileClient({ addresses: [`127.0.0.1:${(server.address() as AddressInfo).port}`], retryCount: 0 });
});

afterEach(() => {
  files.close();
  server.close();
});

const whole = (response: ServerResponse) => response.writeHead(200, checkable).end(content);
const partly = (range: string, bytes: Buffer) => (response: ServerResponse) =>
  response.writeHead(206, { 'content-range': range }).end(bytes);

async function read(pieces: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const piece of pieces) all.push(piece);
  return Buffer.concat(all);
}

describe('a file range', () => {
  it.each([
    { name: 'the end', start: 99_000, length: undefined },
    { name: 'the middle', start: 40_000, length: 30_000 },
    { name: 'the beginning', start: 0, length: 10 },
    { name: 'past the end', start: 99_999, length: 10 },
  ])('is extracted from a full response: $name', async ({ start, length }) => {
    respond = whole;
    const end = start + (length ?? content.length);
    expect((await files.download('f_0123456789abcdef', { start, length })).equals(content.subarray(start, end))).toBe(
      true,
    );
  });

  it.each([
    { name: 'a different range', range: 'bytes 0-9/100000', start: 10, length: 10 },
    { name: 'less than requested', range: 'bytes 10-14/100000', start: 10, length: 10 },
    { name: 'short of the end of the file', range: 'bytes 10-19/100000', start: 10, length: undefined },
    { name: 'an unrequested range', range: 'bytes 0-9/100000', start: 0, length: undefined },
    { name: 'multiple ranges', range: '', start: 10, length: 10 },
  ])('is rejected if the response has $name', async ({ range, start, length }) => {
    respond = partly(range, content.subarray(0, 10));
    expect(await files.download('f_0123456789abcdef', { start, length }).catch(errorCode)).toBe('corrupt');
  });

  it('cannot start past the end', async () => {
    respond = whole;
    expect(await files.download('f_0123456789abcdef', { start: 100_000 }).catch(errorCode)).toBe('out_of_range');
  });

  it('closes the connection once it is complete', async () => {
    const closed = new Promise((resolve) => {
      respond = (response) => response.on('close', resolve).writeHead(200).write(content);
    });
    expect(
      (await files.download('f_0123456789abcdef', { start: 10, length: 10 })).equals(content.subarray(10, 20)),
    ).toBe(true);
    await closed;
  });
});

describe('an interrupted download', () => {
  /** Serves half of the file, then passes the next request to `next`. */
  function interruptOnce(next: typeof respond): IncomingHttpHeaders[] {
    const asked: IncomingHttpHeaders[] = [];
    respond = (response, headers) => {
      asked.push(headers);
      if (asked.length > 1) next(response, headers);
      else {
        response.writeHead(200, { ...checkable, 'content-length': content.length });
        response.write(content.subarray(0, 50_000), () => response.destroy());
      }
    };
    return asked;
  }

  it('resumes after the received bytes even if the server ignores ranges', async () => {
    const asked = interruptOnce(whole);
    expect((await read(files.downloadAll(entry))).equals(content)).toBe(true);
    expect(asked[1]).toMatchObject({ 'if-range': checkable.etag, range: 'bytes=50000-' });
  });

  it.each([
    {
      name: 'another content',
      next: (response: ServerResponse) => response.writeHead(200, { etag: '"b"' }).end(content),
    },
    { name: 'a response without an ETag', next: partly('bytes 50000-99999/100000', content.subarray(50_000)) },
  ])('does not resume with $name', async ({ next }) => {
    interruptOnce(next);
    expect(await read(files.downloadAll(entry)).catch(errorCode)).toBe('conflict');
  });

  it.each([
    { name: 'more bytes than the file has', size: 99_999, code: 'corrupt' },
    { name: 'fewer bytes than the file has', size: 100_001, code: 'out_of_range' },
  ])('fails with $name', async ({ size, code }) => {
    respond = whole;
    expect(await read(files.downloadAll({ ...entry, file_size: size })).catch(errorCode)).toBe(code);
  });
});
