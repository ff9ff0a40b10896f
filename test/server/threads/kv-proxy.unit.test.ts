import { expect, it } from 'vitest';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import type { KvStore } from '../../../src/meta/kv.js';
import { kvService } from '../../../src/server/threads/kv-proxy.js';
import { settle } from '../../support/time/settle.js';

it.each(['closes it', 'exits'])('ends a watch with unread batches when its reader %s', async (how) => {
  let isEnded = false;
  async function* watch() {
    try {
      for (let revision = 1; ; revision++) yield { revision, events: [] };
    } finally {
      isEnded = true;
    }
  }
  const exit = new AbortController();
  const service = kvService({ watch } as unknown as KvStore, exit.signal);
  const id = service.openWatch(prefixRange(textKey('a')), { from: 1 });
  await service.nextBatches(id);
  expect(isEnded).toBe(false);
  if (how === 'exits') exit.abort();
  else service.closeWatch(id);
  await settle();
  expect(isEnded).toBe(true);
});
