import { describe, expect, it } from 'vitest';
import { Header } from '../../../src/lib/http2/header-decoder.js';
import { areTrailers, requestHeaders } from '../../../src/lib/http2/request-headers.js';

const head = [':method: GET', ':scheme: http', ':path: /', ':authority: a'];

function headers(lines: readonly string[]): Header[] {
  return lines.map((line) => {
    const nameEnd = line.indexOf(': ');
    return new Header(line.slice(0, nameEnd), line.slice(nameEnd + 2));
  });
}

describe('requestHeaders', () => {
  it('joins headers that may come more than once', () => {
    expect({ ...requestHeaders(headers([...head, 'cookie: a=1', 'via: b', 'cookie: c=2', 'via: d'])) }).toEqual({
      ':method': 'GET',
      ':scheme': 'http',
      ':path': '/',
      ':authority': 'a',
      cookie: 'a=1; c=2',
      via: 'b, d',
    });
  });

  it('treats names of Object properties like any other header', () => {
    expect(requestHeaders(headers([...head, 'constructor: x', '__proto__: y']))).toMatchObject({ constructor: 'x' });
  });

  it.each([
    { name: 'no method', lines: head.slice(1) },
    { name: 'no path', lines: head.filter((line) => !line.startsWith(':path')) },
    { name: 'an empty path', lines: [...head.filter((line) => !line.startsWith(':path')), ':path: '] },
    { name: 'no host', lines: head.slice(0, 3) },
    { name: 'two paths', lines: [...head, ':path: /'] },
    { name: 'two hosts', lines: [...head, 'host: a', 'host: b'] },
    { name: 'a pseudo-header after a regular one', lines: ['a: b', ...head] },
    { name: 'an unknown pseudo-header', lines: [':x: y', ...head] },
    { name: 'a response pseudo-header', lines: [':status: 200', ...head] },
    { name: 'a capital letter', lines: [...head, 'Accept: */*'] },
    { name: 'an empty name', lines: [...head, ': x'] },
    { name: 'a line break', lines: [...head, 'a: b\nc'] },
    { name: 'a control character, which HTTP/1.1 could not send back', lines: [...head, 'a: b\x01'] },
    ...[':method: ', ':method: G T', ':scheme: ht tp', ':path: /a b', ':path: /\t', ':path: /\x1b', ':path: a'].map(
      (line) => ({
        name: JSON.stringify(line),
        lines: [line, ...head.filter((other) => !other.startsWith(line.split(' ')[0]!))],
      }),
    ),
    { name: 'a connection-specific header', lines: [...head, 'connection: close'] },
    { name: 'a te value other than trailers', lines: [...head, 'te: gzip'] },
  ])('refuses $name', ({ lines }) => {
    expect(requestHeaders(headers(lines))).toBeUndefined();
  });
});

describe('areTrailers', () => {
  it('refuses pseudo-headers', () => {
    expect(areTrailers(headers(['grpc-status: 0']))).toBe(true);
    expect(areTrailers(headers(['grpc-status: 0', ':path: /']))).toBe(false);
  });
});
