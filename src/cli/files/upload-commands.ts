// cairn file uploads and cairn file abort: list and discard unfinished uploads.

import type { Command } from 'commander';
import { formatTime } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { fileLimits } from '../../base/limits/file.js';
import type { FileClient } from '../../client/files/file-client.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { deleteAll } from '../command/delete-all.js';
import { withFileClient } from '../command/with-service.js';
import { formatPath } from '../terminal/format.js';

export function addUploadCommands(file: Command): void {
  addClientCommand(file, 'uploads', {
    summary: 'list unfinished uploads',
    details: [
      'Prints "id<tab>received<tab>size<tab>started<tab>name" for each upload. Each counts in its quota until it is aborted or expires.',
    ],
    examples: ['cairn file uploads'],
  }).action(withContext((context) => withFileClient(context, (client) => list(client, context))));
  addClientCommand(file, 'abort', {
    summary: 'discard unfinished uploads',
    examples: ['cairn file abort u_5f0c2a9e71d34b68a0c4e2f19b7d8356'],
  })
    .argument('<id...>', 'upload IDs, as "cairn file uploads" prints them')
    .action(
      withContext((context, ids: string[]) =>
        withFileClient(context, async (client) => {
          let known: Promise<string[]> | undefined;
          await deleteAll(context, ids, {
            field: 'id',
            async check(id) {
              known ??= Array.fromAsync(sessionsOf(client), ({ uploadId }) => uploadId);
              if (!(await known).includes(id))
                throw new CairnError('not_found', `there is no upload ${JSON.stringify(id)}`);
            },
            remove: (id) => client.abortUploadSession(id),
          });
        }),
      ),
    );
}

async function list(client: FileClient, { output, json }: CommandContext): Promise<void> {
  for await (const { uploadId, uploadedSize, fileSize, createdAt, fileName } of sessionsOf(client)) {
    const started = formatTime(createdAt);
    const row = { upload_id: uploadId, uploaded_size: uploadedSize, file_size: fileSize, created_at: started };
    if (json) output.line(JSON.stringify({ ...row, file_name: fileName }));
    else
      output.row({
        ID: uploadId,
        RECEIVED: uploadedSize,
        SIZE: fileSize,
        STARTED: started,
        NAME: formatPath(fileName),
      });
    await output.ready();
  }
}

async function* sessionsOf(client: FileClient) {
  const pageSize = fileLimits.filesPageCountMax;
  for (let page = 1; ; page++) {
    const sessions = await client.listUploadSessions({ page, pageSize });
    yield* sessions;
    if (sessions.length < pageSize) return;
  }
}
