// Runs h2spec, the conformance suite for HTTP/2 and HPACK. It uses TLS, where ALPN selects HTTP/2: a plaintext listener
// would treat an invalid preface as HTTP/1.1.

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { useAuthority } from '../support/network/certificates.js';
import { describeWith } from '../support/runner/shared.js';
import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { installed, madeDirectory, run } from './toolchains.js';

const program = 'github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible';
const authority = useAuthority();

describeWith('h2spec', 'go', installed('go'), () => {
  it('passes', async () => {
    await run('env', [`GOBIN=${madeDirectory}`, 'go', 'install', program]);
    const { server, port } = await serve(new MemoryStore(), { tls: { ...authority.server, clientCa: undefined } });
    try {
      const args = ['--strict', '--tls', '--insecure', '--host', '127.0.0.1', '--port', String(port)];
      const { stdout } = await run(join(madeDirectory, 'h2spec'), args, [0, 1]);
      expect(stdout).toMatch(/^(\d+) tests, \1 passed, 0 skipped, 0 failed$/m);
    } finally {
      await server.close();
    }
  });
});
