// Responses are truncated to the size limit, measured in the requested encoding.

import { Code } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { callLimits } from '../../src/base/limits/call.js';
import { file, sorted } from '../support/content/trees.js';
import { freshBlob } from './wire-blobs.js';
import type { WireCaller } from './wire-caller.js';
import { plantTree } from './wire-plant.js';
import type { WireProtocol } from './wire-protocols.js';

export function responseSizesSuite(protocol: WireProtocol, caller: () => WireCaller): void {
  it('ListTree respects the response size limit', async () => {
    const long = Array.from({ length: 1200 }, (_, i) => file(`${`${'"'.repeat(200)}/`.repeat(18)}${i}`));
    const tree = await plantTree(caller(), long);
    const listed: string[] = [];
    let pageToken = '';
    let pages = 0;
    do {
      const page = await caller().trees.listTree({ tree, pageSize: 10_000, pageToken });
      listed.push(...page.items.map(({ relativePath }) => relativePath));
      pageToken = page.nextPageToken;
      pages++;
    } while (pageToken !== '');
    expect(listed).toEqual(sorted(long).map(({ path }) => path));
    expect(pages).toBe(protocol.isJson ? 3 : 2);
  });

  it('BatchRead respects the response size limit', async () => {
    const blobs = await Promise.all([1, 2, 3].map(() => caller().stored(freshBlob(1_000_000))));
    const small = await caller().stored(freshBlob(100));
    const large = await caller().stored(freshBlob(callLimits.responseBytesMax));
    const { items } = await caller().blobs.batchRead({
      digests: [large, ...blobs, ...blobs, small].map(({ message }) => message),
    });
    const full = Code.ResourceExhausted;
    expect(items.map(({ status }) => status?.code)).toEqual(
      protocol.isJson ? [full, 0, 0, full, full, full, full, 0] : [full, 0, 0, 0, full, full, full, 0],
    );
  });
}
