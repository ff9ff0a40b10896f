// Short ranges of a real store, which are read into pooled buffers.

import { connect } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../../support/stores/local-store.js';

const content = seededRandom(1).bytes(3_000_000);
const wholeCount = 4;
const rangeBytes = 65_536;
/** The ranges overlap, so some cross each chunk boundary. */
const starts = Array.from({ length: 48 }, (_, index) => 60_001 * index);

it('sends the right bytes of a blob and a file while earlier responses are still queued', () =>
  withDirectory(async (directory) => {
    const store = await openStoreIn(directory);
    const { server, url } = await serve(store);
    const files = new FileClient({ addresses: [url] });
    try {
      const { digest } = await store.write(content);
      await files.upload('name', content);
      for (const path of [`/blobs/${hashHex(digest.hash)}`, '/files/name']) {
        const { host, hostname, port } = new URL(url);
        const socket = connect(Number(port), hostname);
        // These responses fill the socket's buffers.
        socket.write(`GET ${path} HTTP/1.1\r\nhost: ${host}\r\n\r\n`.repeat(wholeCount));
        for (const start of starts) {
          const connection = start === starts.at(-1) ? 'close' : 'keep-alive';
          const range = `bytes=${start}-${start + rangeBytes - 1}`;
          socket.write(`GET ${path} HTTP/1.1\r\nhost: ${host}\r\nconnection: ${connection}\r\nrange: ${range}\r\n\r\n`);
        }
        for (let i = 0; i < 8; i++)
          await (await fetch(`${url}/files/name`, { headers: { range: 'bytes=1-65536' } })).blob();
        let rest = await buffer(socket);
        for (let i = 0; i < wholeCount; i++) rest = rest.subarray(rest.indexOf('\r\n\r\n') + 4 + content.length);
        for (const start of starts) {
          const body = rest.subarray(rest.indexOf('\r\n\r\n') + 4);
          const isRight = body.subarray(0, rangeBytes).equals(content.subarray(start, start + rangeBytes));
          expect(isRight, `${path} at ${start}`).toBe(true);
          rest = body.subarray(rangeBytes);
        }
      }
    } finally {
      files.close();
      await server.close();
      await store.close();
    }
  }));
