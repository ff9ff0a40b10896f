// The cache entries of a tier. Only the upstream knows their order, so in an outage a prefix finds nothing.

import { errorCode } from '../base/errors.js';
import { formatEntryKey, parseEntryKey } from '../base/names/cache-entry.js';
import type { CacheEntries, ForwardedCalls } from '../names/cache-key/forwarded-calls.js';
import type { Upstream } from './upstream.js';

export function tierEntries(upstream: Pick<Upstream, 'call'>, calls: Pick<ForwardedCalls, 'findHit'>): CacheEntries {
  return {
    async newest(prefix, skippedKeys, signal) {
      const request = { prefixes: [formatEntryKey(prefix)], skippedKeys, skipsNamespaceFallback: true };
      try {
        const found = await upstream.call(({ entries }, linked) => entries.find(request, linked), signal);
        return found === undefined ? [] : [parseEntryKey(found.key)];
      } catch (error) {
        if (errorCode(error) !== 'unavailable') throw error;
        return [];
      }
    },
    limitOf: (name, storedBytes, signal) =>
      upstream.call(({ entries }, linked) => entries.check(formatEntryKey(name), linked, storedBytes), signal),
    async save(name, tree, signal) {
      await upstream.call(
        ({ entries }, linked) => entries.save(formatEntryKey(name), tree, linked, name.writer),
        signal,
      );
      // The lookup replaces the tier's copy of the key, which an outage would serve.
      await calls.findHit([{ namespace: name.namespace, key: name.key }], { readsAllObjects: true });
    },
  };
}
