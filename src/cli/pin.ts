// cairn pin: manages pins, the named GC roots that protect blobs, trees and files.

import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { formatHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import type { Pin } from '../client/services/retention-client.js';
import { addClientCommand, type CommandContext } from './command/command-context.js';
import { deleteAll } from './command/delete-all.js';
import { addCommand } from './command/help.js';
import { treeOf } from './command/tree-argument.js';
import { withService } from './command/with-service.js';
import { formatPath } from './terminal/format.js';

const withRetention = withService(({ client }) => client.retention());

export function addPinCommand(program: Command): void {
  const pin = addCommand(program, 'pin', {
    summary: 'protect blobs, trees and files from deletion',
    examples: ['cairn pin add release site@3', 'cairn pin'],
  });
  addClientCommand(pin, 'add', {
    summary: 'pin blobs, trees or file versions under a name',
    details: [
      'Pinning a tree or a file protects all blobs that it references. Prints the pins in the format of "pin ls".',
    ],
    examples: ['cairn pin add release site@3 ea8f163d'],
  })
    .argument('<name>', 'pin name, new or existing')
    .argument('<digest...>', 'tree name, or digest of a blob, a tree or a file manifest (see "cairn file info")')
    .action(
      withRetention(async (retention, context, name: string, texts: string[]) => {
        for (const text of texts) {
          await treeOf(context, text)
            .then(async (hash) => show(context, await retention.pin(name, hash, { signal: context.signal })))
            .catch((error) => context.fail(error, { digest: text }));
        }
      }),
    );
  addClientCommand(
    pin,
    'ls',
    {
      summary: 'list pins (default)',
      details: ['Prints "name<tab>time<tab>kind<tab>digest" for each pin. The kind is blob, tree or file.'],
      examples: ['cairn pin ls release'],
    },
    { isDefault: true },
  )
    .argument('[name]', 'only pins with this name')
    .action(
      withRetention(async (retention, context, name: string | undefined) => {
        for await (const each of retention.pins(name, context)) {
          show(context, each);
          await context.output.ready();
        }
      }),
    );
  addClientCommand(pin, 'rm', {
    summary: 'remove pins',
    details: [
      'Data of files and named trees that only these pins referenced is then garbage-collected. A cache may evict the other blobs.',
    ],
    examples: ['cairn pin rm release'],
  })
    .argument('<name>', 'pin name')
    .argument('[digest...]', 'unpin only these digests or tree names (default: all)')
    .action(
      withRetention(async (retention, context, name: string, texts: string[]) => {
        const { signal } = context;
        if (texts.length === 0) return retention.unpin(name, undefined, { signal });
        let pinned: Promise<string[]> | undefined;
        await deleteAll(context, texts, {
          field: 'digest',
          async check(text) {
            const digest = formatHash(await treeOf(context, text));
            pinned ??= Array.fromAsync(retention.pins(name, { signal }), ({ hash }) => formatHash(hash));
            if (!(await pinned).includes(digest))
              throw new CairnError('not_found', `${digest} is not pinned as ${JSON.stringify(name)}`);
          },
          remove: async (text) => retention.unpin(name, await treeOf(context, text), { signal }),
        });
      }),
    );
}

function show({ output, json }: CommandContext, { name, hash, kind, addedAt }: Pin): void {
  const [digest, time] = [formatHash(hash), formatTime(addedAt)];
  if (json) output.line(JSON.stringify({ name, addedAt: time, kind, digest }));
  else output.row({ NAME: formatPath(name), TIME: time, KIND: kind, DIGEST: digest });
}
