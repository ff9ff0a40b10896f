import { expect, it } from 'vitest';
import { mib } from '../../../src/base/units.js';
import { partSizer } from '../../../src/client/files/compressed-body.js';
import { Link } from '../../../src/client/transport/link.js';

it('stops sending short parts if the probe reaches no decision', () => {
  const nextPartBytes = partSizer(new Link('auto'));
  expect(Array.from({ length: 5 }, () => nextPartBytes(8 * mib) / mib)).toEqual([0.5, 0.5, 0.5, 8, 8]);
});

it('sends few short parts if the link keeps looking changed', () => {
  const link = { probesRequests: false };
  const nextPartBytes = partSizer(link as Link);
  const sizes = Array.from({ length: 11 }, (_, index) => {
    link.probesRequests = index % 2 === 0;
    return nextPartBytes(16 * mib) / mib;
  });
  expect(sizes).toEqual([0.5, 16, 0.5, 16, 0.5, 16, 16, 16, 0.5, 16, 0.5]);
});
