import { Writable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { Output, outputBytesMax, rowDelayMilliseconds } from '../../../src/cli/terminal/output.js';
import { ManualClock } from '../../support/time/manual-clock.js';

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

describe('a listing', () => {
  function listing(isTTY: boolean) {
    const [clock, written] = [new ManualClock(), [] as string[]];
    const stream = new Writable({
      write(bytes, _encoding, done) {
        written.push(String(bytes));
        done();
      },
    });
    const output = new Output(Object.assign(stream, { isTTY }), () => {}, clock);
    return { output, clock, text: () => written.join('') };
  }

  it.each([
    { isTTY: true, want: 'NAME     SIZE\n文文文   1\ne\u0301        22\na\\u001b\nend\n' },
    { isTTY: false, want: '文文文\t1\ne\u0301\t22\na\x1b\t\nend\n' },
  ])('has headings and aligned columns only on a terminal: $isTTY', async ({ isTTY, want }) => {
    const { output, text } = listing(isTTY);
    output.row({ NAME: '文文文', SIZE: 1 });
    output.row({ NAME: 'e\u0301', SIZE: 22n });
    output.row({ NAME: 'a\x1b', SIZE: '' });
    output.line('end');
    await output.flush();
    expect(text()).toBe(want);
  });

  it('shows its rows while it waits for more, and keeps its columns', async () => {
    const { output, clock, text } = listing(true);
    for (const NAME of ['longer', 'a', 'x'.repeat(100), 'b']) {
      output.row({ NAME, SIZE: 1 });
      await clock.advance(rowDelayMilliseconds);
    }
    expect(text()).toBe(`NAME    SIZE\nlonger  1\na       1\n${'x'.repeat(100)}  1\nb       1\n`);
  });

  it('keeps the space at the end of a name', async () => {
    const { output, text } = listing(true);
    output.row({ SIZE: 1, NAME: 'a ' });
    await output.flush();
    expect(text()).toBe('SIZE  NAME\n1     a \n');
  });

  it('holds back a bounded number of bytes', () => {
    const { output, text } = listing(true);
    for (let row = 0; row < 100; row++) output.row({ NAME: 'x'.repeat(outputBytesMax / 8) });
    expect(text().split('\n').length).toBeGreaterThan(92);
  });
});
