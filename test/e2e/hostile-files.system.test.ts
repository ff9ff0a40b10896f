// Malformed and malicious requests get their documented response and store nothing, and the server keeps serving. The
// tests use raw sockets, so that no HTTP client corrects the requests.

import { connect } from 'node:net';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type CairnServerProcess, startCairnServer } from '../support/processes/cairn-process.js';
import { ask } from '../support/protocols/http-client.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const directory = suiteDirectory('hostile');
let server: CairnServerProcess;
let kept: string;
beforeAll(async () => {
  server = await startCairnServer(['--data', join(directory, 'data')]);
  const body = formOf({ name: 'kept', content: 'kept' });
  const { data } = await json('POST', '/api/v1/files', body, formHeaders);
  kept = `/api/v1/files/${data.file_id}`;
});
afterAll(() => server?.stop());

async function json(method: string, path: string, body?: Uint8Array, headers: Record<string, string> = {}) {
  const response = await ask('h1', server.url + path, { method, headers, body });
  return { status: response.status, ...JSON.parse(response.body.toString()) };
}

/** Sends a request's head and body, optionally half-closes the connection, and returns the response. */
function send(
  lines: readonly string[],
  body: Uint8Array,
  end: 'half' | 'open',
): Promise<{ status: number; text: string }> {
  return new Promise((resolve) => {
    const socket = connect(Number(new URL(server.url).port), '127.0.0.1');
    let heard = '';
    const done = () => {
      socket.destroy();
      resolve({ status: Number(heard.split(' ')[1] ?? 0), text: heard.split('\r\n\r\n').slice(1).join('\r\n\r\n') });
    };
    socket.on('error', done);
    socket.on('close', done);
    socket.on('data', (piece) => {
      heard += piece.toString('latin1');
      // The response is complete after a JSON error, or after a head that announces no body.
      if (/\}\s*$/.test(heard) || /content-length: 0|connection: close/i.test(heard)) setImmediate(done);
    });
    socket.write(`${[...lines, 'Host: 127.0.0.1'].join('\r\n')}\r\n\r\n`);
    socket.write(body);
    if (end === 'half') socket.end();
  });
}

const form = formOf({ name: 'hostile', content: 'x'.repeat(10_000) });
const typed = `Content-Type: ${formHeaders['content-type']}`;
const jsonType = 'Content-Type: application/json';
const post = 'POST /api/v1/files HTTP/1.1';
const length = (bytes: number) => `Content-Length: ${bytes}`;

describe('a bad request gets its documented response, and the server keeps serving', () => {
  it.each([
    {
      name: 'a form truncated inside its file',
      lines: [post, typed, length(form.length - 100)],
      body: form.subarray(0, -100),
      want: { status: 400, code: 1001 },
    },
    {
      name: 'a form without its closing boundary',
      lines: [post, typed, length(form.length - 9)],
      body: form.subarray(0, -9),
      want: { status: 400, code: 1001 },
    },
    {
      name: 'a Content-Length that is too small, followed by the rest of the body',
      lines: [post, typed, length(form.length - 5000)],
      body: form,
      want: { status: 400 },
    },
    {
      name: 'a Content-Length that is not a number',
      lines: [post, typed, 'Content-Length: 1e9'],
      body: form,
      want: { status: 400 },
    },
    {
      name: 'two lengths',
      lines: [post, typed, length(form.length), length(5)],
      body: form,
      want: { status: 400 },
    },
    {
      name: 'both Content-Length and chunked encoding',
      lines: [post, typed, length(form.length), 'Transfer-Encoding: chunked'],
      body: form,
      want: { status: 400 },
    },
    {
      name: 'a body over the size limit',
      lines: ['PUT /api/v1/uploads/u_0?offset=0 HTTP/1.1', length(2 ** 50)],
      body: form,
      want: { status: 404, code: 1002 },
    },
    {
      name: 'JSON that is too long',
      lines: ['POST /api/v1/uploads HTTP/1.1', jsonType, length(2_000_000)],
      body: Buffer.alloc(2_000_000, ' '),
      want: { status: 413, code: 1001 },
    },
    {
      name: 'JSON that is too deep',
      lines: ['POST /api/v1/uploads HTTP/1.1', jsonType, length(1_000_000)],
      body: Buffer.alloc(1_000_000, '['),
      want: { status: 400, code: 1001 },
    },
    {
      name: 'a bomb',
      lines: ['POST /api/v1/uploads HTTP/1.1', jsonType, 'Content-Encoding: gzip'],
      body: gzipSync(Buffer.alloc(200_000_000)),
      want: { status: 413, code: 1001 },
    },
    {
      name: 'a bomb in a form',
      lines: [post, typed, 'Content-Encoding: gzip'],
      body: gzipSync(Buffer.concat([form.subarray(0, 300), Buffer.alloc(200_000_000)])),
      want: { status: 413, code: 1001 },
    },
    {
      name: 'a flood of headers',
      lines: ['GET /api/v1/files HTTP/1.1', ...Array.from({ length: 1000 }, (_, i) => `X-${i}: ${'y'.repeat(20)}`)],
      body: Buffer.alloc(0),
      want: { status: 431 },
    },
    {
      name: 'a header that does not end',
      lines: ['GET /api/v1/files HTTP/1.1', `X: ${'y'.repeat(20_000)}`],
      body: Buffer.alloc(0),
      want: { status: 431 },
    },
    { name: 'no HTTP', lines: ['HELLO'], body: form, want: { status: 400 } },
    {
      name: 'a flood of headers in a part',
      lines: [post, typed],
      body: Buffer.from(form.toString().replace('Content-Disp', `${'X: y\r\n'.repeat(50_000)}Content-Disp`)),
      want: { status: 400, code: 1001 },
    },
    {
      name: 'a flood of parts',
      lines: [post, typed],
      body: formOf(...Array.from({ length: 5000 }, (_, i) => ({ name: `${i}`, content: '' }))),
      want: { status: 413, code: 1001 },
    },
  ])('$name', async ({ lines, body, want }) => {
    const isComplete =
      lines.some((line) => /^(content-length|transfer-encoding)/i.test(line)) || lines[0]!.startsWith('GET');
    const response = await send(isComplete ? lines : [...lines, length(body.length)], body, 'open');
    expect(response.status).toBe(want.status);
    if (want.code !== undefined) expect(JSON.parse(response.text)).toMatchObject({ code: want.code });
    expect((await ask('h1', server.url + kept)).body.toString()).toBe('kept');
    expect((await json('GET', '/api/v1/files')).data.total).toBe(1);
  });

  it('a body shorter than its Content-Length stores nothing', async () => {
    await send([post, typed, length(form.length + 1000)], form, 'half');
    await send([post, typed, length(form.length)], form.subarray(0, 5000), 'half');
    expect((await json('GET', '/api/v1/files')).data.total).toBe(1);
  });

  it.each(['../../etc/passwd', '..', '/etc/passwd', 'a\u0000b', 'C:\\windows', '%2e%2e/x', 'CON', '.'])(
    'a name that resembles a path is only a name: %j',
    async (name) => {
      const body = formOf({ name, content: 'trick' });
      const stored = await json('POST', '/api/v1/files', body, formHeaders);
      if (name.includes('\0')) {
        expect(stored).toMatchObject({ status: 400, code: 1001 });
        return;
      }
      expect(stored.data.file_name).toBe(name);
      const path = `/api/v1/files/${stored.data.file_id}`;
      const { headers, body: content } = await ask('h1', server.url + path);
      expect(content.toString()).toBe('trick');
      expect(headers['content-disposition']).toMatch(/^attachment; filename="[^"/]*"/);
      await json('DELETE', path);
    },
  );
});
