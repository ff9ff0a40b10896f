// Every kind of long call against every way to lose a right. The servers run concurrently, because each waits for two rechecks.

import { join } from 'node:path';
import { Code } from '@connectrpc/connect';
import { it, vi } from 'vitest';
import { permissionOfMethod } from '../../src/api/rpc/call/method-rules.js';
import { FileService } from '../../src/gen/cairn/v1/file_service_pb.js';
import { MemberService } from '../../src/gen/cairn/v1/member_service_pb.js';
import { RetentionService } from '../../src/gen/cairn/v1/retention_service_pb.js';
import { ContentAddressableStorage } from '../../src/gen/zako/v1/cas/cas_pb.js';
import { LongCalls, storeLargeContent } from '../support/access/long-calls.js';
import { methods, ruleOf } from '../support/access/permission-table.js';
import { everything, startTeams, type TeamCaller, type Teams } from '../support/access/teams.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const directory = suiteDirectory('revoked-calls');
const patiently = { timeout: 120_000, interval: 200 };
/** A single server has no MemberService. */
const adminMethods = methods.filter(
  (method) => method.parent !== MemberService && !['public', 'node'].includes(permissionOfMethod(ruleOf(method))),
);

/** Resolves when the main thread and the worker have each rechecked their calls. */
async function nextRecheck(teams: Teams): Promise<void> {
  const accounts = await teams.root.client.accounts();
  const { token, id } = await accounts.createToken({});
  const calls = new LongCalls(teams.as(token));
  for (const line of ['POST /blobs', `POST /streams/${id}`]) await calls.upload(line);
  await accounts.revokeToken(undefined, id);
  await vi.waitUntil(async () => (await calls.open()).length === 0, patiently).finally(() => calls.close());
}

it.concurrent.for([
  { workers: 0, fastPath: true },
  { workers: 1, fastPath: true },
  { workers: 1, fastPath: false },
])(
  'ends the calls that have lost their right, and no others, with %o',
  async (settings, { expect, onTestFinished }) => {
    const teams = await startTeams(join(directory, Object.values(settings).join('-')), { s3Writes: true, ...settings });
    onTestFinished(() => teams.close());
    const callsOf = (caller: TeamCaller) => {
      const calls = new LongCalls(caller);
      onTestFinished(() => calls.close());
      return calls;
    };
    const [accounts, access] = [await teams.root.client.accounts(), await teams.root.client.access()];
    const fileId = await storeLargeContent(teams.root);
    // With `open`, every caller keeps some right to read.
    for (const namespace of ['web', 'open', 'site']) await access.setNamespace({ namespace, isPublic: true });
    const leaked = await accounts.createToken({});
    const grants = ['web', 'other'].map((namespace) => ({ namespace, operations: everything }));

    const valid = callsOf(teams.root);
    const revoked = callsOf(teams.as(leaked.token));
    const narrowed = callsOf(await teams.add('ann', [], grants));
    const anonymous = callsOf(teams.as(undefined));
    // It loses a grant and a public namespace that its calls do not use.
    const unrelated = callsOf(await teams.add('bo', [], grants));
    await unrelated.readNames(fileId);
    await unrelated.readLinks();
    await anonymous.readNames(fileId);
    for (const calls of [valid, revoked, narrowed]) {
      await calls.readNames(fileId);
      await calls.readLinks();
      await calls.watchEvents();
    }
    for (const calls of [valid, revoked]) {
      await calls.useBlobs();
      await Promise.all(adminMethods.map((method) => calls.beginRequest(method)));
    }
    // These come last, because a silent LMOF upload times out after a minute.
    for (const [index, calls] of [revoked, narrowed, valid, unrelated].entries())
      await calls.writeNames(`web/new-${index}`);
    const shortLived = await teams.scoped({ web: ['read', 'write'] }, 8);
    const [expired, endless] = [callsOf(shortLived), callsOf(shortLived)];
    await teams.add('cy', [], grants);
    const ofCy = teams.as((await accounts.createToken({ account: 'cy', grants, seconds: 8 })).token);
    const removed = callsOf(ofCy);
    await Promise.all([
      ...[expired, removed].flatMap((calls) => [
        calls.downloadBlob(),
        calls.downloadNames(),
        calls.download('GET /files/web/big'),
        calls.download('GET /files/web/big', { range: 'bytes=0-' }),
        calls.upload('PUT /files/web/slow'),
        calls.beginRequest(FileService.method.writeFile),
        calls.beginRequest(FileService.method.uploadFilePart),
      ]),
      endless.beginRequest(ContentAddressableStorage.method.negotiateBlobs),
      endless.beginRequest(RetentionService.method.holdParts),
    ]);

    await accounts.revokeToken(undefined, leaked.id);
    await accounts.setGrant('ann', { namespace: 'web', operations: [] });
    await accounts.setGrant('bo', { namespace: 'other', operations: [] });
    for (const namespace of ['web', 'site']) await access.setNamespace({ namespace, isPublic: false });
    await vi.waitUntil(async () => (await ofCy.status('GET /files/web/')) === 401, patiently);
    await accounts.removeAccount('cy');
    await nextRecheck(teams);
    // The first recheck has now finished for all callers.
    await nextRecheck(teams);

    for (const calls of [valid, unrelated]) expect.soft(await calls.open()).toEqual(calls.kinds);
    expect.soft(await expired.served()).toEqual(expired.kinds);
    for (const [name, calls] of Object.entries({ revoked, anonymous, removed, endless }))
      expect.soft(await calls.served(), name).toEqual([]);
    // These have not sent their names yet. The access matrix shows that they are refused when they do.
    const withoutName = [
      'POST /api/v1/files',
      `POST /${ruleOf(FileService.method.writeFile)}`,
      'S3 DeleteObjects',
      'LMOF UPLOAD',
    ];
    expect.soft(await narrowed.served()).toEqual(withoutName);
    for (const [calls, code] of [
      [revoked, Code.Unauthenticated],
      [endless, Code.Unauthenticated],
      [narrowed, Code.PermissionDenied],
    ] as const)
      expect.soft([...calls.statuses].filter(([, status]) => status !== `${code} unavailable`)).toEqual([]);
  },
);
