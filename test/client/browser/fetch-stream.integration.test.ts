// Server-streaming calls from the browser client.

import { expect, it } from 'vitest';
import { FileClient } from '../../../src/client/browser/browser-file-client.js';
import { connect } from '../../../src/client/browser/connect.js';
import { serve, WatchedStore } from '../../support/servers/served.js';

it('yields every message, then reports the status', async () => {
  const { server, url } = await serve(new WatchedStore());
  const client = connect(url);
  const files = new FileClient({ addresses: [url] });
  try {
    await files.upload('a', Buffer.from('first'));
    await files.upload('b', Buffer.from('the second'));
    const found: string[] = [];
    const retention = await client.retention();
    const usage = retention.usage();
    let next = await usage.next();
    for (; !next.done; next = await usage.next()) found.push(next.value.name);
    expect(found).toEqual(['b', 'a']);
    expect(next.value).toBeGreaterThan(15);
    // An in-memory store does not support scrubbing.
    await expect((await client.scrub()).checkAll().next()).rejects.toMatchObject({ code: 'unimplemented' });
  } finally {
    client.close();
    files.close();
    await server.close();
  }
});
