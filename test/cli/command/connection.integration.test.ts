import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { anonymousConnection } from '../../../src/cli/command/connection.js';
import { objectStoreEnvironment } from '../../../src/server/backend/open-bucket.js';
import { readPem } from '../../../src/server/config/read-pem.js';
import { withDirectory } from '../../support/stores/local-store.js';

const text = '-----BEGIN CERTIFICATE-----\r\nAA==\r\n-----END CERTIFICATE-----\r\n';

it.each([
  { name: 'UTF-8', bytes: Buffer.from(`\ufeff${text}`) },
  { name: 'UTF-16', bytes: Buffer.from(`\ufeff${text}`, 'utf16le') },
])('reads certificates and AWS settings in $name with a byte order mark', ({ bytes }) =>
  withDirectory(async (directory) => {
    const ca = join(directory, 'ca.pem');
    await writeFile(ca, bytes);
    expect((await anonymousConnection({ ca })).options.ca).toBe(text);
    expect(readPem(ca)).toBe(text);
    expect(await objectStoreEnvironment.readTextFile(ca)).toBe(text);
  }),
);
