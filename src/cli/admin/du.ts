// cairn du: reports the space used by each GC root, and by each namespace of cache keys.

import type { Command } from 'commander';
import type { NameUsage } from '../../client/services/retention-client.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { formatBytes, formatDeadSpaceFate, formatPath } from '../terminal/format.js';

export function addDuCommand(program: Command): void {
  addClientCommand(program, 'du', {
    summary: 'show the space used by each file, named tree, pin and cache namespace',
    details: [
      'Prints "total<tab>exclusive<tab>kind<tab>name" for each file, unfinished upload, named tree, pin, numbered file, stream and git-lfs repository, largest first, then for each namespace of cache keys, and then a sum. "total" counts the bytes that all its versions reference; "exclusive" counts those that nothing else references. A chunk that several versions share counts once. Names and cache keys are counted apart, so a blob that both reference counts twice.',
      'These sizes are before compression. On a cache, a line of the kind "keyless" has the blobs that no key or name references. There, or once the server has compressed or shared blobs, a last line gives the size of all its blobs, and the space that they take.',
    ],
    examples: ['cairn du'],
  }).action(withContext(du));
}

async function du(context: CommandContext): Promise<void> {
  const { client, signal, output, json } = context;
  const retention = await client.retention();
  const names = retention.usage({ signal });
  let aloneBytes = 0;
  let next = await names.next();
  for (; !next.done; next = await names.next()) {
    show(context, next.value);
    aloneBytes += next.value.aloneBytes;
    await output.ready();
  }
  const cache = await retention.namespaces({ signal, measureKeyless: true });
  for (const namespace of cache.namespaces.filter(({ keys }) => keys > 0)) {
    show(context, { ...namespace, kind: 'cache' });
    aloneBytes += namespace.aloneBytes;
    await output.ready();
  }
  show(context, { kind: 'total', name: '', bytes: next.value + cache.totalBytes, aloneBytes });
  if (cache.keylessBytes !== undefined) {
    const bytes = cache.keylessBytes;
    show(context, { kind: 'keyless', name: 'blobs that no key or name references', bytes, aloneBytes: bytes });
  }
  // A caller with grants sees only its namespaces.
  if (!(await (await client.accounts()).self(signal)).operations.includes('read')) return;
  const {
    bytes,
    storedBytes = cache.limitBytes && bytes,
    deadBytes,
    stuckBytes,
    keptBytes,
  } = await client.usage({ signal });
  if (deadBytes !== undefined) {
    show(context, {
      kind: 'dead',
      name: `deleted data, ${formatDeadSpaceFate(stuckBytes)}`,
      bytes: deadBytes,
      aloneBytes: deadBytes,
    });
  }
  if (keptBytes !== undefined)
    show(context, { kind: 'kept', name: 'objects that --keep-deleted keeps', bytes: keptBytes, aloneBytes: keptBytes });
  if (storedBytes === undefined) return;
  if (json) output.line(JSON.stringify({ kind: 'store', bytes, storedBytes }));
  else
    show(context, { kind: 'store', name: 'all blobs, and the space that they take', bytes, aloneBytes: storedBytes });
}

function show(
  { output, json }: CommandContext,
  { kind, name, bytes, aloneBytes }: Omit<NameUsage, 'kind'> & { readonly kind: string },
): void {
  if (json) output.line(JSON.stringify({ kind, name: name || undefined, bytes, aloneBytes }));
  else {
    const row = { TOTAL: formatBytes(bytes), EXCLUSIVE: formatBytes(aloneBytes), KIND: kind, NAME: formatPath(name) };
    output.row(row, (cells) => cells.join('\t').trimEnd());
  }
}
