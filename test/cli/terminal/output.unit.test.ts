import { Writable } from 'node:stream';
import { expect, it } from 'vitest';
import { Output, outputBytesMax } from '../../../src/cli/terminal/output.js';

/** A reader that consumes data only when `take` is called. */
function setUp(take: (text: string, done: (error?: Error) => void) => void, isTTY = false) {
  const failures: string[] = [];
  const stream = new Writable({
    write: (bytes, _encoding, done) => take(String(bytes), done),
    highWaterMark: 16,
    // Like a stream on an inherited descriptor, it invokes no callbacks after a failure.
    autoDestroy: false,
  });
  const output = new Output(Object.assign(stream, { isTTY }), ({ message }) => failures.push(message));
  return { output, failures };
}

it('buffers lines, except on a terminal, and keeps their order with bytes', async () => {
  for (const isTTY of [false, true]) {
    const written: string[] = [];
    const { output } = setUp((text, done) => {
      written.push(text);
      done();
    }, isTTY);
    output.line('a');
    output.line('b');
    expect(written).toEqual(isTTY ? ['a\n', 'b\n'] : []);
    await output.bytes(Buffer.from('c'));
    output.line('d');
    await output.flush();
    expect(written.join('')).toBe('a\nb\ncd\n');
  }
});

it('waits for a slow reader', async () => {
  let read = () => {};
  const { output } = setUp((_text, done) => {
    read = done;
  });
  output.line('x'.repeat(outputBytesMax));
  let hasSpace = false;
  const ready = output.ready().then(() => {
    hasSpace = true;
  });
  await new Promise((resolve) => setImmediate(resolve));
  expect(hasSpace).toBe(false);
  read();
  // The empty write that `ready` waits for.
  await new Promise((resolve) => setImmediate(resolve));
  read();
  await ready;
});

it('reports the first failure once, and rejects pending and later waits', async () => {
  let fail = (_error: Error) => {};
  const { output, failures } = setUp((_text, done) => {
    fail = done;
  });
  output.line('x'.repeat(outputBytesMax));
  const waiting = [output.ready(), output.bytes(Buffer.from('y'))];
  fail(new Error('no space'));
  for (const wait of [...waiting, output.ready(), output.bytes(Buffer.from('z')), output.flush()]) {
    await expect(wait).rejects.toMatchObject({ code: 'canceled' });
  }
  output.line('more');
  expect(failures).toEqual(['no space']);
});
