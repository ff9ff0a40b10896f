// Programs that keep their data in S3, each with a whole job. They inherit no environment, and their token has only one namespace.

import { spawn } from 'node:child_process';
import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { s3KeysOf } from '../../src/api/auth/s3-keys.js';
import { mib } from '../../src/base/units.js';
import { startTeams, type Teams } from '../support/access/teams.js';
import { freePorts } from '../support/network/free-ports.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { installed, npmTools, run } from './toolchains.js';

const hasPrograms = ['mc', 's3cmd', 'restic', 'docker-registry'].every(installed) || undefined;

describeWith('programs on S3', "MinIO's mc, s3cmd, restic and the Docker registry", hasPrograms, () => {
  const directory = suiteDirectory('s3-programs');
  const large = randomBytes(21 * mib);
  let teams: Teams;
  let env: Record<string, string>;
  const shell = async (code: string) =>
    (await run('bash', ['--norc', '-euo', 'pipefail', '-c', code], [0], { cwd: directory, env })).stdout;
  const namesIn = async (prefix: string) => {
    const pages = await Array.fromAsync((await teams.root.client.files()).listPages({ prefix }));
    return pages.flat().map(({ file_name }) => file_name.slice(prefix.length));
  };

  beforeAll(async () => {
    teams = await startTeams(join(directory, 'data'), { s3Writes: true, workers: 2 });
    const { accessKeyId, secretAccessKey } = s3KeysOf(
      (await teams.scoped({ team: ['read', 'write', 'delete'] })).token!,
    );
    env = {
      PATH: process.env.PATH!,
      HOME: directory,
      LANG: 'C.UTF-8',
      S3_URL: teams.s3Url,
      AWS_ACCESS_KEY_ID: accessKeyId,
      AWS_SECRET_ACCESS_KEY: secretAccessKey,
      AWS_EC2_METADATA_DISABLED: 'true',
    };
    await mkdir(join(directory, 'source/a b'), { recursive: true });
    await writeFile(join(directory, 'source/a b/日本.txt'), 'first');
    await writeFile(join(directory, 'source/large.bin'), large);
  });
  afterAll(() => teams.close());

  it('mc mirrors a directory, moves a file, and removes all versions', async () => {
    await shell(`
      mc alias set cairn "$S3_URL" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" --api S3v4 --path on
      mc mirror --preserve source cairn/files/team/mc
      mc mirror cairn/files/team/mc by-mc && diff -r source by-mc
      mc mv cairn/files/team/mc/large.bin cairn/files/team/mc/moved.bin
      mc cat cairn/files/team/mc/moved.bin | cmp - source/large.bin
      printf second | mc pipe cairn/files/team/mc/moved.bin`);
    expect(await shell('mc version info cairn/files')).toContain('versioning is enabled');
    expect((await shell('mc ls --versions cairn/files/team/mc/moved.bin')).trim().split('\n')).toHaveLength(2);
    await shell('mc rm --recursive --force --versions cairn/files/team/mc/');
    expect(await namesIn('team/mc/')).toEqual([]);
  });

  it('s3cmd syncs an edit of equal size, and a removal', async () => {
    const { host } = new URL(teams.s3Url);
    const sync = (from: string, to: string) =>
      shell(
        `s3cmd --config /dev/null --no-ssl --host ${host} --host-bucket ${host} sync --delete-removed ${from} ${to}`,
      );
    await shell('cp -r source edited && touch edited/gone');
    await sync('edited/', 's3://files/team/s3cmd/');
    await shell('printf other > edited/a*/*.txt && rm edited/gone');
    expect((await sync('edited/', 's3://files/team/s3cmd/')).match(/^(upload|delete)/gm)?.sort()).toEqual([
      'delete',
      'upload',
    ]);
    await sync('s3://files/team/s3cmd/', 'by-s3cmd/');
    await shell('diff -r edited by-s3cmd');
  });

  it('restic backs up, prunes, checks and restores', async () => {
    await shell(`
      export RESTIC_REPOSITORY="s3:$S3_URL/files/team/restic" RESTIC_PASSWORD=secret
      restic init
      cp -r source saved && head -c 3000000 /dev/urandom > saved/dropped
      restic backup saved && rm saved/dropped && restic backup saved
      restic forget --keep-last 1 --prune --max-unused 0
      restic check --read-data
      restic restore latest --target by-restic && diff -r source by-restic/saved`);
    expect(await namesIn('team/restic/snapshots/')).toHaveLength(1);
  });

  it('minio-js stores a stream of unknown length, and a file in parts', async () => {
    const script = `
      const { createReadStream } = require('node:fs');
      const { hostname, port } = new URL(process.env.S3_URL);
      const client = new (require(${JSON.stringify(join(await npmTools(), 'minio'))}).Client)({
        endPoint: hostname, port: Number(port), useSSL: false, partSize: 5 << 20,
        accessKey: process.env.AWS_ACCESS_KEY_ID, secretKey: process.env.AWS_SECRET_ACCESS_KEY,
      });
      (async () => {
        await client.putObject('files', 'team/js/stream', createReadStream('source/large.bin'));
        await client.fPutObject('files', 'team/js/file', 'source/large.bin');
        for (const name of ['stream', 'file']) await client.fGetObject('files', 'team/js/' + name, 'by-js/' + name);
        await client.removeObjects('files', ['team/js/file']);
      })();`;
    await run(process.execPath, ['--eval', script], [0], { cwd: directory, env });
    await shell('cmp source/large.bin by-js/stream && cmp source/large.bin by-js/file');
    expect(await namesIn('team/js/')).toEqual(['stream']);
  });

  it('the Docker registry takes an image in several requests, and serves it', async () => {
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    const s3 = {
      accesskey: env.AWS_ACCESS_KEY_ID,
      secretkey: env.AWS_SECRET_ACCESS_KEY,
      region: 'auto',
      regionendpoint: teams.s3Url,
      secure: false,
      bucket: 'files',
      rootdirectory: '/team/registry',
    };
    const config = join(directory, 'registry.yml');
    await writeFile(config, JSON.stringify({ version: '0.1', storage: { s3 }, http: { addr: address } }));
    const registry = spawn('docker-registry', ['serve', config], { env, stdio: 'ignore' });
    const ended = once(registry, 'exit');
    onTestFinished(async () => void (registry.kill() && (await ended)));
    const send = async (method: string, path: string, body?: Buffer, type = 'application/octet-stream') => {
      const headers = { 'content-type': type, accept: type };
      const response = await fetch(new URL(path, `http://${address}/v2/app/`), {
        method,
        headers,
        ...(body && { body }),
      });
      const bytes = Buffer.from(await response.arrayBuffer());
      expect(response.ok, `${method} ${path}: ${bytes.subarray(0, 300)}`).toBe(true);
      return { bytes, location: response.headers.get('location')! };
    };
    await expect.poll(async () => (await fetch(`http://${address}/v2/`)).status).toBe(200);
    const push = async (mediaType: string, ...pieces: Buffer[]) => {
      const whole = Buffer.concat(pieces);
      const digest = `sha256:${hash('sha256', whole)}`;
      let { location } = await send('POST', 'blobs/uploads/');
      for (const piece of pieces) ({ location } = await send('PATCH', location, piece));
      await send('PUT', `${location}&digest=${digest}`);
      return { mediaType, digest, size: whole.length };
    };
    const layer = await push(
      'application/vnd.oci.image.layer.v1.tar',
      large.subarray(0, 12 * mib),
      large.subarray(12 * mib),
    );
    const mediaType = 'application/vnd.oci.image.manifest.v1+json';
    const image = {
      config: await push('application/vnd.oci.image.config.v1+json', Buffer.from('{}')),
      layers: [layer],
    };
    const manifest = Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType, ...image }));
    await send('PUT', 'manifests/latest', manifest, mediaType);
    expect((await send('GET', 'manifests/latest', undefined, mediaType)).bytes).toEqual(manifest);
    expect((await send('GET', `blobs/${layer.digest}`)).bytes.equals(large)).toBe(true);
  });
});
