import { hostname } from 'node:os';
import { expect, it } from 'vitest';
import { serverConfig } from '../../../src/server/config/config.js';
import { nodeUrl } from '../../../src/server/config/node-url.js';

const { raft } = serverConfig();

it.each([
  { name: 'a listener', urls: ['http://10.0.0.1:9000'], want: 'http://10.0.0.1:9000' },
  { name: 'the first that serves RPCs', urls: ['http=http://a:1', 'grpc=https://b:2'], want: 'https://b:2' },
  { name: 'a wildcard address', urls: ['http://0.0.0.0:9000'], want: `http://${hostname().toLowerCase()}:9000` },
  {
    name: 'a wildcard address, in a Raft group',
    urls: ['http://[::]:9000'],
    raft: { ...raft, advertise: '10.0.0.7:9100' },
    want: 'http://10.0.0.7:9000',
  },
  {
    name: 'advertised',
    urls: ['http://0.0.0.0:9000'],
    advertise: { ip: 'fd00::1', port: 80 },
    want: 'http://[fd00::1]',
  },
])('peers reach a node at $want: $name', ({ urls, want, advertise, ...given }) => {
  const listeners = urls.map((text) => {
    const [, protocol = 'all', url = ''] = /^(?:(http|grpc)=)?(.*)$/.exec(text) ?? [];
    return { protocol: protocol as 'all' | 'http' | 'grpc', url };
  });
  expect(nodeUrl({ advertise, raft, ...given }, listeners)).toBe(want);
});
