// The rules about names that do not concern rights, on every route, and the library's calls for a caller that may only write.

import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ConnectError } from '@connectrpc/connect';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { errorCode, unfinishedUploadsHeader } from '../../src/base/errors.js';
import { mib } from '../../src/base/units.js';
import { EventKind, EventService } from '../../src/gen/cairn/v1/event_service_pb.js';
import { FileService } from '../../src/gen/cairn/v1/file_service_pb.js';
import { collect } from '../conformance/wire-blobs.js';
import { content, created, namedOperations, textOf, treeNode, tus } from '../support/access/named-operations.js';
import { everything, startTeams, type TeamCaller, type Teams } from '../support/access/teams.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

const directory = suiteDirectory('rules');
const random = seededRandom(1);

/** The writes that succeed in maintenance, as in all releases. docs/operating/cluster.md has the rule. */
const allowedInMaintenance = [
  // These store nothing.
  ...['AbortFileUpload', 'CheckTreeQuota', 'CreateLink', 'StopStream', 'POST /api/v1/uploads/check'],
  ...['POST /lfs/{repository...}/locks/verify', 'POST /lfs/{repository...}/objects/batch', 'S3 AbortMultipartUpload'],
  ...['S3 ListMultipartUploads', 'S3 ListParts'],
  // These only name blobs that are stored already.
  ...['AddPin', 'SetNamedTree', 'WriteKeys', 'PUT /lfs/{repository...}/objects/{oid}'],
  // These write only metadata: a lock, and a stream without records.
  ...['POST /lfs/{repository...}/locks', 'AppendRecords', 'Publish'],
].sort();

describe.each([0, 3])('with %i workers', (workers) => {
  let teams: Teams;
  let count = 0;
  const auditLog = join(directory, `audit-${workers}`);

  beforeAll(async () => {
    teams = await startTeams(join(directory, `${workers}`), { workers, nodeId: 'only', s3Writes: true, auditLog });
    for (const bytes of [content, treeNode]) await teams.root.client.put(bytes);
  });
  afterAll(() => teams.close());

  it('serves every read and delete in maintenance, and only the listed other changes', async () => {
    const { root } = teams;
    await (await root.client.access()).setNamespace({ namespace: 'open', isPublic: true });
    const prepared = [];
    for (const each of namedOperations) {
      const name = `team/x${++count}`;
      prepared.push({ name, id: await each.create(root, name), ...each });
    }
    await created(root.http('POST /api/v1/nodes/only/maintenance'));
    onTestFinished(() => created(root.http('DELETE /api/v1/nodes/only/maintenance')).then(() => {}));
    const passed = new Set<string>();
    for (const { rule, operation, attempt, name, id } of prepared) {
      const outcome = await attempt(root, name, id).catch(String);
      const isDelete = rule.startsWith('DELETE ') || (operation === 'delete' && !/rename|\/move$/i.test(rule));
      if (operation === 'read' || isDelete) expect.soft(outcome, rule).toBe(true);
      else if (outcome === true) passed.add(rule.includes(' ') ? rule : rule.split('/')[1]!);
      else if (outcome !== false) expect.soft(outcome, rule).toMatch(/maintenance/);
    }
    expect([...passed].sort()).toEqual(allowedInMaintenance);
  });

  it('has each write call of S3 in the audit log, also its refusal, and reports the changed files as events', async () => {
    const access = await teams.root.client.access();
    await access.setNamespace({ namespace: 'logged', logsWrites: true });
    const grants = { logged: everything, open: ['read'] };
    const [member, stranger] = [await teams.scoped(grants), await teams.scoped({ other: everything })];
    const rows = namedOperations.filter(({ rule, operation }) => /^S3 (?!List)/.test(rule) && operation !== 'read');
    const lines: string[] = [];
    const changes: string[] = [];
    const stopping = new AbortController();
    onTestFinished(() => stopping.abort());
    const watch = teams.root
      .rpc(EventService)
      .watchEvents({ kinds: [EventKind.FILE] }, stopping)
      [Symbol.asyncIterator]();
    await watch.next();
    /** The number of events since the last call. */
    const countEvents = async () => {
      const end = await created(teams.root.http(`PUT /files/end-${++count}`, content), 'file_id');
      let found = 0;
      while (!(await textOf(watch.next())).includes(end)) found++;
      return found;
    };
    for (const { rule, operation, create, attempt } of rows) {
      const [name, method] = [`logged/x${++count}`, rule.slice('S3 '.length)];
      const id = await create(teams.root, name);
      await countEvents();
      expect([await attempt(stranger, name, id), await attempt(member, name, id)], rule).toEqual([false, true]);
      changes.push(...Array(await countEvents()).fill(method));
      lines.push(`"refused".*"${method}".*${name}\\b`, `"${operation}".*"${method}","outcome":"ok".*"${name}"`);
    }
    const absent = (log: string) => lines.filter((line) => !new RegExp(line).test(log));
    await expect.poll(() => readFile(auditLog, 'utf8').then(absent)).toEqual([]);
    expect(changes).toEqual([
      'PutObject',
      'PutObject',
      'CopyObject',
      'DeleteObject',
      'DeleteObject',
      'DeleteObjects',
      'CompleteMultipartUpload',
    ]);
  });

  it.each<[string, (name: string, fileId: string) => Promise<unknown>]>([
    [
      'HTTP',
      async (_, id) =>
        JSON.parse((await teams.root.http(`POST /api/v1/files/${id}/versions/2/restore`)).text).data.expiring,
    ],
    [
      'CopyFile',
      async (name) => (await teams.root.rpc(FileService).copyFile({ name, version: 2n, newName: name })).expiring,
    ],
  ])('spares the version that a restore by %s displaces', async (_, restore) => {
    await (await teams.root.client.access()).setNamespace({ namespace: 'kept', keep: { last: 3 } });
    const name = `kept/x${++count}`;
    let fileId = '';
    for (const draft of 'abc') fileId = await created(teams.root.http(`PUT /files/${name}`, draft), 'file_id');
    expect(await restore(name, fileId)).toMatchObject({ count: expect.toSatisfy((count) => Number(count) === 1) });
    const files = await teams.root.client.files();
    expect(`${Buffer.concat(await collect(files.downloadAll(name, { version: 1 })))}`).toBe('a');
  });

  it('tells a caller above its quota which unfinished uploads it may abort', async () => {
    await (await teams.root.client.access()).setNamespace({ namespace: 'users/*', quotaBytes: 200 * mib });
    const grants = { 'users/ann': ['read', 'write'] };
    const [closedTab, newTab] = [await teams.scoped({ 'users/ann': ['write'] }), await teams.scoped(grants)];
    const begin = (caller: TeamCaller, name: string, size: number) =>
      caller.rpc(FileService).createFileUpload({ name, size: BigInt(size) });
    await begin(teams.root, 'users/bob/video', mib);
    await created(teams.root.http('PUT /files/users/ann/photo', random.bytes(mib)));
    const { uploadId } = (await begin(closedTab, 'users/ann/video', 150 * mib)).upload!;
    const [name, size] = ['users/ann/other/video', 100 * mib];
    const refusal = (caller: TeamCaller) =>
      begin(caller, name, size).then(() => expect.unreachable(), ConnectError.from);
    await expect
      .poll(async () => (await refusal(newTab)).message)
      .toContain('uses 151.0 MiB of its quota of 200.0 MiB, including 150.0 MiB for unfinished uploads');

    const terms = { ...tus, 'upload-length': `${size}`, 'upload-metadata': `filename ${btoa(name)}` };
    const idsFor = async (caller: TeamCaller) => [
      (await refusal(caller)).metadata.get(unfinishedUploadsHeader) ?? undefined,
      (await caller.http('POST /api/v1/tus', '', terms)).headers[unfinishedUploadsHeader],
      (await caller.http('POST /api/v1/uploads', { file_name: name, file_size: size })).headers[
        unfinishedUploadsHeader
      ],
    ];
    for (const caller of [closedTab, newTab, teams.root]) expect(await idsFor(caller)).toEqual(Array(3).fill(uploadId));
    // The first may belong to another user, and the second may not abort the upload.
    for (const others of [{ 'users/ann': ['write'] }, { 'users/ann': ['read'], 'users/ann/other': ['write'] }])
      expect(await idsFor(await teams.scoped(others))).toEqual(Array(3).fill(undefined));

    await newTab.rpc(FileService).abortFileUpload({ uploadId });
    await begin(newTab, name, size);
  });

  it('leaves no session of an upload that loses its name to another', async () => {
    const files = await teams.root.client.files();
    async function* overtaken() {
      await files.upload('contested', 'first');
      yield random.bytes(10);
    }
    expect(await files.uploadStream('contested', 10, overtaken(), { ifExists: 'fail' }).catch(errorCode)).toBe(
      'already_exists',
    );
    expect((await teams.root.http('GET /api/v1/uploads')).text).not.toContain('contested');
  });

  it.each([[{ inbox: ['write'] }], [{ inbox: ['write'], builds: ['read'] }]])(
    'stores directories and files with the grants %j',
    async (grants) => {
      const { token, client } = await teams.scoped(grants);
      const [name, large] = [`inbox/x${++count}`, random.bytes(1_300_000)];
      const local = join(directory, `local-${workers}-${count}`);
      await mkdir(local);
      await writeFile(join(local, 'large'), large);
      await writeFile(join(local, 'small'), random.bytes(6000));
      const run = (as: string | undefined, ...args: string[]) =>
        runCairn([...args, '--token', as!], { server: teams.url });
      expect(await run(token, 'sync', local, '--name', name)).toMatchObject({ code: 0 });
      expect(await run(teams.root.token, 'verify', name, local)).toMatchObject({ code: 0 });
      // The server has this content now, so a caller that may read blobs sends a delta.
      const stored = await (await client.files()).upload(name, large);
      const { file_id, version, chunk_count, modified_at } = await (await teams.root.client.files()).info(
        stored.file_id,
      );
      expect(stored).toMatchObject({
        file_id,
        version,
        chunk_count,
        modified_at,
        file_name: name,
        file_size: large.length,
      });
    },
  );
});
