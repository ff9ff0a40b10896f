// Differential test of Cairn's HPACK decoder against Node's (nghttp2). Node's client encodes a series of header blocks,
// with Huffman codes and references to earlier blocks. One block is mutated, and both decoders receive them all.

import { once } from 'node:events';
import { connect, createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { Duplex } from 'node:stream';
import { afterAll, beforeAll, expect } from 'vitest';
import { HeaderDecoder } from '../../src/lib/http2/header-decoder.js';
import { ConnectionError, errorCodes, frameFlags, frameHeadBytes, frameTypes } from '../../src/lib/http2/protocol.js';
import { requestHeaders } from '../../src/lib/http2/request-headers.js';
import { frame, preface, RawHttp2 } from '../support/protocols/raw-http2.js';
import { itRandom } from '../support/simulation/it-random.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { mutateBytes, mutateText } from './fuzzing.js';

/** The headers that Node's server has read on the current connection, by stream. */
const readByNode = new Map<number, string[]>();
const server = createServer()
  .on('stream', (stream: ServerHttp2Stream, _headers: unknown, _flags: number, raw: string[]) => {
    readByNode.set(stream.id!, raw);
    stream.on('error', () => {});
  })
  .on('sessionError', () => {});

beforeAll(() => once(server.listen(0, '127.0.0.1'), 'listening'));
afterAll(() => void server.close());

async function encodedByNode(random: SeededRandom, count: number): Promise<Buffer[]> {
  const blocks: Buffer[] = [];
  let sent = Buffer.alloc(0);
  let at = preface.length;
  const socket = new Duplex({
    read() {},
    write(piece, _encoding, done) {
      sent = Buffer.concat([sent, piece]);
      while (at + frameHeadBytes <= sent.length && at + frameHeadBytes + sent.readUIntBE(at, 3) <= sent.length) {
        const end = at + frameHeadBytes + sent.readUIntBE(at, 3);
        if (sent[at + 3] === frameTypes.headers) blocks.push(sent.subarray(at + frameHeadBytes, end));
        at = end;
      }
      done();
      if (blocks.length === count) this.emit('encoded');
    },
  });
  const session = connect('http://localhost', { createConnection: () => socket }).on('error', () => {});
  const value = () =>
    `v${mutateText(random, ['text/html', 'gzip'], 'aeo09/%Z~{')
      .replace(/[^!-~]/g, '')
      .slice(0, 1500)}`;
  const values = [value(), value(), value()];
  for (let index = 0; index < count; index++) {
    const names = Array.from({ length: random.below(5) }, () =>
      random.pick(['accept', 'via', 'x-a', 'x-b', 'x-long-name']),
    );
    session.request(Object.fromEntries(names.map((name) => [name, random.pick(values)]))).on('error', () => {});
  }
  await once(socket, 'encoded');
  session.destroy();
  return blocks;
}

const outcomes = { same: 0, refused: 0 };

itRandom(
  'both decoders read the same headers, or both reject the block',
  150,
  async (random) => {
    const blocks = await encodedByNode(random, random.between(1, 6));
    const damaged = random.below(blocks.length);
    blocks[damaged] = Buffer.from(mutateBytes(random, blocks[damaged]!));
    readByNode.clear();
    const client = RawHttp2.open((server.address() as AddressInfo).port);
    const flags = frameFlags.endHeaders | frameFlags.endStream;
    client.send(...blocks.map((block, index) => frame(frameTypes.headers, flags, 2 * index + 1, block)));
    client.send(frame(frameTypes.ping, 0, 0, new Uint8Array(8)));
    const isOver = () => client.hasEnded || client.farewells.length > 0;
    await expect.poll(() => isOver() || client.of(frameTypes.ping).length > 0, { interval: 1 }).toBe(true);
    const isRefusedByNode = isOver();
    client.socket.destroy();

    const decoder = new HeaderDecoder();
    let areAllValid = true;
    for (const [index, block] of blocks.entries()) {
      const theirs = readByNode.get(2 * index + 1);
      try {
        const headers = decoder.decode(block)!;
        const isValid = requestHeaders(headers) !== undefined;
        areAllValid &&= isValid && theirs !== undefined;
        // Node drops a header whose value begins or ends with a space.
        if (!isValid || theirs === undefined || headers.some(({ value }) => /^\s|\s$/.test(value))) continue;
        expect(headers.flatMap(({ name, value }) => [name, value])).toEqual(theirs);
        outcomes.same++;
      } catch (error) {
        if (!(error instanceof ConnectionError)) throw error;
        expect([error.code, isRefusedByNode, theirs]).toEqual([errorCodes.compressionError, true, undefined]);
        outcomes.refused++;
        return;
      }
    }
    expect(client.farewells).not.toContain(errorCodes.compressionError);
    if (areAllValid) expect(isRefusedByNode).toBe(false);
  },
  () => expect(Math.min(outcomes.same, outcomes.refused)).toBeGreaterThan(30),
);
