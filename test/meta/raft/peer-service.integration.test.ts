// A node accepts messages only from current members of its group, and from one process per member. The caller is
// Connect's general client, as in older releases.

import { Code, ConnectError, createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { beforeEach, expect, it } from 'vitest';
import { metadataLimits } from '../../../src/base/limits/metadata.js';
import { PeerService } from '../../../src/gen/cairn/raft/v1/peer_service_pb.js';
import type { Message } from '../../../src/lib/raft/message.js';
import { initialGroup } from '../../../src/lib/raft/recovery.js';
import type { Group } from '../../../src/meta/raft/group.js';
import { listenToPeers } from '../../../src/meta/raft/peer-listener.js';
import type { PeerHost } from '../../../src/meta/raft/peer-service.js';

const self = { id: 1, name: 'one', address: '127.0.0.1:1' };
const other = { id: 2, name: 'two', address: '127.0.0.1:2' };
const group: Group = { ...initialGroup([1, 2], 1), members: [self, other], groupId: 'ours' };

let host: { group: Group; received: Message[] } & Pick<PeerHost, 'self'>;
let now = 0;
let client: ReturnType<typeof createClient<typeof PeerService>>;

beforeEach(async () => {
  const received: Message[] = [];
  host = { self, group, received };
  const served = {
    ...host,
    requests: {
      forwarded: { opened: () => () => {} },
      proposeForPeer: async () => new Uint8Array(0),
      progressHere: () => [],
    },
    clock: { monotonic: () => now },
    get group() {
      return host.group;
    },
    receive: (message: Message) => received.push(message),
  };
  const listener = await listenToPeers(served as unknown as PeerHost, {
    listen: { host: '127.0.0.1', port: 0 },
    tls: undefined,
  });
  listener.serve();
  client = createClient(PeerService, createGrpcTransport({ baseUrl: `http://127.0.0.1:${listener.port}` }));
  return listener.close;
});

const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    (error: unknown) => Code[ConnectError.from(error).code],
  );

it.each([
  ['a member', { groupId: 'ours', from: 2n }, 'ok'],
  ['a stranger', { groupId: 'ours', from: 3n }, 'PermissionDenied'],
  ['a member of another group', { groupId: 'theirs', from: 2n }, 'PermissionDenied'],
])('calls of %s', async (_name, asker, want) => {
  expect(await codeOf(client.propose({ ...asker, command: new Uint8Array(0) }))).toBe(want);
  expect(await codeOf(client.progress(asker))).toBe(want);
});

const hail = { from: 2n, to: 1n, groupId: 'ours', incarnation: 'a' };
const heartbeat = { from: 2n, to: 1n, term: 1n, body: { case: 'heartbeat', value: { commit: 1n } } } as const;

it("accepts a member's stream until the member is removed", async () => {
  let isHeard = () => {};
  const heard = new Promise<void>((resolve) => {
    isHeard = resolve;
  });
  const stream = async function* () {
    yield { hail, messages: [heartbeat] };
    await heard;
    host.group = { ...group, members: [self] };
    yield { messages: [heartbeat] };
  };
  const ended = codeOf(client.exchange(stream()));
  await expect.poll(() => host.received.length).toBe(1);
  isHeard();
  expect(await ended).toBe('PermissionDenied');
  expect(host.received.length).toBe(1);
});

it('an id belongs to one process at a time', async () => {
  let end = () => {};
  const over = new Promise<void>((resolve) => {
    end = resolve;
  });
  const first = codeOf(
    client.exchange(
      (async function* () {
        yield { hail, messages: [heartbeat] };
        await over;
      })(),
    ),
  );
  await expect.poll(() => host.received.length).toBe(1);
  const claim = (incarnation: string) =>
    codeOf(
      client.exchange(
        (async function* () {
          yield { hail: { ...hail, incarnation } };
        })(),
      ),
    );
  expect(await claim('b')).toBe('PermissionDenied');
  expect(await claim('a')).toBe('ok');
  // The first one has vanished without closing its stream.
  now += metadataLimits.raftSilenceMilliseconds + 1;
  expect(await claim('b')).toBe('ok');
  end();
  expect(await first).toBe('ok');
  expect(await claim('c')).toBe('ok');
});
