import { expect, it } from 'vitest';
import { generatedResponse } from '../../../src/api/http/generated-response.js';
import type { BodyPieces } from '../../../src/api/http/response.js';
import { streamOf } from '../../support/servers/file-service.js';

it.each([
  { length: 6, want: 'abcdef' },
  { length: 4, want: 'ab, conflict' },
  { length: 5, want: 'abcd, conflict' },
  { length: 7, want: 'abcdef, conflict' },
])('completes a body that was measured as $length bytes only if it has them', async ({ length, want }) => {
  const pieces = () => streamOf(['ab', 'cd', 'ef'].map((text) => Buffer.from(text)));
  const response = await generatedResponse({ supportsChunked: false }, {}, { pieces, measure: async () => length });
  const body = response.body as BodyPieces;
  let sent = '';
  try {
    for (let piece = await body.next(); piece !== undefined; piece = await body.next()) sent += piece;
  } catch (error) {
    sent += `, ${(error as { code: string }).code}`;
  }
  expect([response.headers['content-length'], sent]).toEqual([length, want]);
});
