import { describe, expect, it } from 'vitest';
import { originChecksFor } from '../../../src/server/config/origin-checks.js';

describe.each(['127.0.0.1', '0.0.0.0'])('a WebSocket handshake at %s', (address) => {
  const page = 'https://page.example';
  const certificates = { cert: 'cert', key: 'key', clientCa: 'ca' };

  it.each([
    { origin: undefined, allowed: [], passes: true },
    { origin: 'https://localhost:9000', allowed: [], passes: true },
    { origin: page, allowed: [], passes: false },
    { origin: 'null', allowed: [page], passes: false },
    { origin: page, allowed: ['*'], passes: true },
    { origin: page, allowed: ['*'], authorization: 'Basic YTpi', passes: false },
    { origin: page, allowed: ['*'], tls: certificates, passes: false },
    { origin: page, allowed: [page], tls: certificates, passes: true },
  ])('%j', ({ origin, allowed, authorization, tls, passes }) => {
    const check = originChecksFor({ allowedHosts: [], corsOrigins: allowed, insecure: false, tls })(address);
    const headers = { host: 'localhost:9000', 'sec-websocket-key': 'a', origin, authorization };
    expect(check({ headers })?.reason).toBe(passes ? undefined : 'origin_refused');
  });
});
