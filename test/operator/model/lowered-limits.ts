// The size limits that the model lowers in its clients and servers, so that 300 kB reach every route.

import { bucketLimits } from '../../../src/base/limits/bucket.js';
import { clientLimits } from '../../../src/base/limits/client.js';
import { fileLimits } from '../../../src/base/limits/file.js';
import { gatewayLimits } from '../../../src/base/limits/gateway.js';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { kib } from '../../../src/base/units.js';
import { limitsVariable } from '../../support/runner/adjustable-limits.js';
import { changeLimits } from '../../support/runner/lower-limits.js';

const groups = { bucketLimits, clientLimits, fileLimits, gatewayLimits, protocolLimits, storeLimits };

const lowered: { [Name in keyof typeof groups]: Partial<Record<keyof (typeof groups)[Name], number>> } = {
  bucketLimits: { sharedObjectBlobBytesMax: 128 * kib },
  clientLimits: { filePartBytes: 64 * kib, uploadChunkBytes: 64 * kib },
  fileLimits: { uploadIdleMilliseconds: 1000 },
  gatewayLimits: { resumableBlobBytesMin: 128 * kib },
  protocolLimits: { smallFileBytesMax: 20 * kib, editedBlobBytesMin: 128 * kib },
  storeLimits: { packableBlobBytesMax: 80 * kib },
};

export const serverVariables = { [limitsVariable]: JSON.stringify(lowered) };
export const serverFlags = ['--workers', '3', '--chunking', 'fastcdc:32KiB'];

/** Returns a function that undoes it. */
export function lowerClientLimits(): () => void {
  const undos = Object.entries(groups).map(([name, group]) =>
    changeLimits<object>(group, lowered[name as keyof typeof groups]),
  );
  return () => {
    for (const undo of undos) undo();
  };
}
