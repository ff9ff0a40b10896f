import { expect, it } from 'vitest';
import { withPlainMessage } from '../../../../src/api/rpc/call/grpc-message.js';

it.each([
  { text: 'no method a.B/C: "x", 50%', want: 'no method a.B/C: "x", 50%25' },
  { text: 'größer\n~', want: 'gr%C3%B6%C3%9Fer%0A~' },
  { text: '🙂', want: '%F0%9F%99%82' },
])('$text', ({ text, want }) => {
  const trailers = withPlainMessage(new Headers({ 'grpc-message': encodeURIComponent(text) }));
  expect(trailers.get('grpc-message')).toBe(want);
});
