// The wire suite on a fully composed server with one listener and a disk store.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ServerConfig, serverConfig } from '../../src/server/config/config.js';
import { startServer } from '../../src/server/server.js';
import { serverDefaults } from '../support/servers/server-defaults.js';
import { type WireScope, wireSuite } from './wire.js';

export function composedWireSuite(
  settings: Pick<ServerConfig, 'fastPath' | 'workers'> & Partial<ServerConfig>,
  scope: WireScope,
): void {
  const start = async () => {
    const directory = await mkdtemp(join(tmpdir(), 'cairn-wire-'));
    const listen = [{ protocol: 'all' as const, host: '127.0.0.1', port: 0 }];
    const server = await startServer(
      serverConfig({
        ...serverDefaults,
        listen,
        ...settings,
        logLevel: 'silent',
        drainMilliseconds: 0,
        data: join(directory, 'data'),
      }),
    );
    return {
      baseUrl: server.listeners[0]!.url,
      async stop() {
        await server.close();
        await rm(directory, { recursive: true, force: true });
      },
    };
  };
  wireSuite(`the composed server, ${JSON.stringify(settings)}`, start, scope);
}
