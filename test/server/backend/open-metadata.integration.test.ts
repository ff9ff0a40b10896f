// Which metadata a server opens, and which it refuses.

import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { errorCode } from '../../../src/base/errors.js';
import { openMetadata } from '../../../src/server/backend/open-metadata.js';
import { type ServerConfig, serverConfig } from '../../../src/server/config/config.js';
import { createLogger } from '../../../src/server/config/logger.js';
import { withDirectory } from '../../support/stores/local-store.js';

const open = (settings: Partial<ServerConfig>) =>
  openMetadata({ config: serverConfig(settings), logger: createLogger('silent'), clock: systemClock });

it('refuses local metadata for a data node', () =>
  withDirectory(async (data) => {
    expect(await open({ data, role: 'data' }).catch(errorCode)).toBe('invalid_argument');
  }));
