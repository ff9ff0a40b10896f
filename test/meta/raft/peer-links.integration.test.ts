// A link must notice that its own stream is dead, even while the peer's stream in the other direction works.

import { once } from 'node:events';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { PeerLinks } from '../../../src/meta/raft/peer-links.js';

const endings: Record<string, (stream: ServerHttp2Stream) => void> = {
  'closes the connection, as it does at shutdown': (stream) => stream.session!.destroy(),
  'resets the stream without an error': (stream) => stream.close(),
};

it.each(Object.entries(endings))('opens a new stream after the peer %s', async (_, end) => {
  const streams: ServerHttp2Stream[] = [];
  const server = createServer().on('stream', (stream: ServerHttp2Stream) => {
    streams.push(stream.on('error', () => {}).resume());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const links = new PeerLinks({
    id: 1,
    incarnation: 'a',
    groupId: () => 'group',
    ownAddress: () => '',
    nameOf: () => 'two',
    tls: undefined,
    clock: systemClock,
    addressOf: () => `127.0.0.1:${(server.address() as AddressInfo).port}`,
    onBroken() {},
    onRestored() {},
    onEnded() {},
  });
  onTestFinished(() => {
    links.close();
    server.close();
  });
  const respondToHeartbeat = () => {
    links.heard(2);
    links.send(2, { type: 'heartbeat-response', from: 1, to: 2, term: 1, round: 0, versionMax: 1 });
    return streams.length;
  };
  respondToHeartbeat();
  await expect.poll(() => streams.length).toBe(1);
  end(streams[0]!);
  await expect.poll(respondToHeartbeat).toBeGreaterThan(1);
});
