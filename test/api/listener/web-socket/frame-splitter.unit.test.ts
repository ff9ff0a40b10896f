import { expect, it } from 'vitest';
import { FrameSplitter } from '../../../../src/api/listener/web-socket/frame-splitter.js';

/** The mask and the payload look like the heads of pings. */
const frame = (head: string, length: number) => Buffer.from(head + '89'.repeat(4 + length), 'hex');
const [ping, pong] = [frame('8983', 3), frame('8a80', 0)];
const fragments = [frame('02fe007e', 126), frame('0080', 0), frame('00fd', 125), frame('8080', 0)];
const [short, long] = [frame('8181', 1), frame('82ff0000000000010000', 65_536)];
const sent = Buffer.concat([short, fragments[0]!, ping, pong, ...fragments.slice(1), long, short]);

it.each([1, 2, 3, 7, 100, sent.length])('separates messages and control frames in reads of %i bytes', (readBytes) => {
  const splitter = new FrameSplitter();
  const [control, data, ended]: [Uint8Array[], Uint8Array[], Buffer[]] = [[], [], []];
  for (let at = 0; at < sent.length;) {
    const { bytes, isControl, restBytesMax } = splitter.take(sent.subarray(at, at + readBytes));
    at += bytes.length;
    const runs = isControl ? control : data;
    runs.push(bytes);
    if (restBytesMax === 0) ended.push(Buffer.concat(runs.splice(0)));
  }
  const hex = (bytes: Buffer) => bytes.toString('hex');
  expect(ended.map(hex)).toEqual([short, ping, pong, Buffer.concat(fragments), long, short].map(hex));
});
