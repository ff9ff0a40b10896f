// How much of a repository a backup rereads, and which part.

import { expect, it } from 'vitest';
import { nextShare, shareBytes } from '../../src/backup/scrub-share.js';
import type { Digest } from '../../src/base/digest.js';
import { openMemoryKv } from '../support/servers/retained.js';
import { MemoryStore } from '../support/stores/memory-store.js';

it.each([
  { mib: 2048, hours: 0, want: 4 },
  { mib: 2048, hours: 5, want: 256 },
  { mib: 2048, hours: 24, want: 1024 },
  { mib: 2048, hours: -1, want: 1024 },
  { mib: 64_000, hours: 168, want: 2000 },
])('rereads $want of $mib MiB after $hours hours', ({ mib, hours, want }) => {
  expect(shareBytes(mib * 2 ** 20, hours * 3_600_000)).toBe(want * 2 ** 20);
});

it('continues after the previous share, wraps around, and reads no blob twice in one share', async () => {
  const [store, kv] = [new MemoryStore(), await openMemoryKv()];
  for (let i = 0; i < 5; i++) await store.write(Uint8Array.of(i));
  const read: Digest[] = [];
  for (const bytes of [3, 3, 100]) for await (const blob of nextShare(store, kv, bytes)) read.push(blob);
  const all = await store.list({ limit: 5 });
  expect(read).toEqual([...all, ...all, all[0]]);
});
