// Real, unmodified build tools, configured as docs/guides/build-tools.md says, against one server with accounts. Every
// build starts without a local cache. A writer stores a result; a reader gets it, and can build what it cannot store.
// So can a fork, which follows docs/operating/oidc.md.

import { readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { placeholderToken } from '../../../src/api/auth/credentials.js';
import { hashHex } from '../../../src/base/digest.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { freePorts } from '../../support/network/free-ports.js';
import { bundledCairn, runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { describeWith } from '../../support/runner/shared.js';
import { directoryWithAccounts } from '../../support/servers/tiers.js';
import { installed, npmTools } from '../toolchains.js';
import {
  gradleEnv,
  gradleFlags,
  hasGradle,
  hasMaven,
  isLinuxOnX64,
  openWorkbench,
  type Workbench,
  type Workspace,
} from './workbench.js';

let bench: Workbench;
beforeAll(async () => {
  bench = await openWorkbench();
});
afterAll(() => bench.close());

const json = (value: unknown) => JSON.stringify(value);
const read = ({ path }: Workspace, name: string) => readFile(join(path, name), 'latin1');

/** Builds an output that contains the input. */
type Build = (token: string, input: string) => Promise<{ isHit: boolean; output: string }>;

async function expectSharedCache(namespace: string, build: Build): Promise<void> {
  const { ci, developer } = bench.tokens;
  const stored = await build(ci, 'merged');
  expect(stored).toEqual({ isHit: false, output: expect.stringContaining('merged') });
  expect(await build(developer, 'edited')).toEqual({ isHit: false, output: expect.stringContaining('edited') });
  expect(await build(developer, 'merged')).toEqual({ isHit: true, output: stored.output });
  await bench.publish(namespace);
  expect(await build(placeholderToken, 'forked')).toEqual({ isHit: false, output: expect.stringContaining('forked') });
  expect(await build(placeholderToken, 'merged')).toEqual({ isHit: true, output: stored.output });
}

describeWith('build tools from npm', 'Linux on x64', isLinuxOnX64 || undefined, () => {
  let tools: string;
  beforeAll(async () => {
    tools = await npmTools();
  });

  const moon =
    (api: string): Build =>
    async (token, input) => {
      const host = api === 'grpc' ? `grpc://${new URL(bench.url).host}` : `${bench.url}/cache`;
      const place = await bench.workspace({
        '.moon/workspace.yml': json({
          projects: ['app'],
          telemetry: false,
          remote: { host, api, auth: { token: 'CAIRN_TOKEN' }, cache: { instanceName: 'moon' } },
        }),
        'app/moon.yml': json({ tasks: { build: { command: 'cp in out', inputs: ['in'], outputs: ['out'] } } }),
        'app/in': input,
      });
      await place.run('git', ['init', '-q', '.']);
      const author = ['-c', 'user.name=a', '-c', 'user.email=a@example.org'];
      await place.run('git', [...author, 'commit', '-q', '--allow-empty', '-m', 'a']);
      // Keeps moon from contacting other hosts, for example to check for updates.
      const env = { CAIRN_TOKEN: token, MOON_TOOLCHAIN_FORCE_GLOBALS: 'true', PROTO_OFFLINE: 'true' };
      const said = await place.run(join(tools, '@moonrepo/core-linux-x64-gnu/moon'), ['run', 'app:build'], env);
      return { isHit: said.includes('cached from remote'), output: await read(place, 'app/out') };
    };

  it.each(['grpc', 'http'])('moon over %s', (api) => expectSharedCache('moon', moon(api)));

  it('moon gets no result in JSON whose output is gone', async () => {
    const { ci } = bench.tokens;
    const send = (method: string, path: string) =>
      fetch(bench.url + path, { method, headers: { authorization: `Bearer ${ci}` } });
    const hits = async () =>
      /^cairn_key_lookups_total\{namespace="bazel.*"hit".*/m.exec(await (await send('GET', '/metrics')).text())?.[0];
    const { output } = await moon('http')(ci, 'evicted');
    const before = await hits();
    expect((await send('DELETE', `/blobs/${hashHex(hashBytes(Buffer.from(output)))}`)).status).toBe(204);
    expect((await moon('http')(ci, 'evicted')).isHit).toBe(false);
    expect(await hits()).toBe(before);
  });

  const turbo = async (token: string, team: string, inputs: Record<string, string>, ...flags: string[]) => {
    const names = Object.keys(inputs);
    // Each package waits for the one before it, but its hash does not depend on that package's input.
    const packages = names.flatMap((name, index) => {
      const wait = index === 0 ? 'true' : `until [ -e ../${names[index - 1]}/out ]; do sleep 0.1; done; sleep 1`;
      return [
        [`${name}/package.json`, json({ name, scripts: { wait, build: 'cp in out' } })],
        [`${name}/in`, inputs[name]],
      ];
    });
    const place = await bench.workspace({
      'package.json': json({ name: 'web', private: true, packageManager: 'npm@10.0.0', workspaces: names }),
      'package-lock.json': json({ name: 'web', lockfileVersion: 3, packages: {} }),
      'turbo.json': json({ tasks: { wait: { cache: false }, build: { dependsOn: ['wait'], outputs: ['out'] } } }),
      ...Object.fromEntries(packages),
    });
    const env = { TURBO_API: bench.url, TURBO_TOKEN: token, TURBO_TEAM: team, npm_config_update_notifier: 'false' };
    return { place, said: await place.run(join(tools, '.bin/turbo'), ['run', 'build', ...flags], env) };
  };

  it.each([[[]], [['--preflight']]])('Turborepo %j', (flags) =>
    expectSharedCache(`web${flags.length}`, async (token, input) => {
      const { place, said } = await turbo(token, `web${flags.length}`, { app: input }, ...flags);
      return { isHit: said.includes('app:build: cache hit'), output: await read(place, 'app/out') };
    }),
  );

  it('Turborepo still reads after the server has refused an upload', async () => {
    await turbo(bench.tokens.ci, 'refused', { first: 'merged', second: 'merged' });
    const { said } = await turbo(bench.tokens.developer, 'refused', { first: 'edited', second: 'merged' });
    expect(said).toContain('first:build: cache miss');
    expect(said).toContain('second:build: cache hit');
  });

  const nx = async (token: string, input: string, codes = [0]) => {
    const build = { command: 'cp in out', cache: true, inputs: ['{projectRoot}/in'], outputs: ['{projectRoot}/out'] };
    const place = await bench.workspace({
      'package.json': json({ name: 'web', private: true }),
      'nx.json': json({ analytics: false, neverConnectToCloud: true }),
      'project.json': json({ name: 'app', targets: { build } }),
      in: input,
    });
    await symlink(tools, join(place.path, 'node_modules'));
    const env = {
      NX_SELF_HOSTED_REMOTE_CACHE_SERVER: `${bench.url}/nx/web`,
      NX_SELF_HOSTED_REMOTE_CACHE_ACCESS_TOKEN: token,
      NX_DAEMON: 'false',
      NX_NO_CLOUD: 'true',
      NX_TUI: 'false',
    };
    return { place, said: await place.run(join(tools, '.bin/nx'), ['run', 'app:build'], env, codes) };
  };

  it('Nx', () =>
    expectSharedCache('web', async (token, input) => {
      const { place, said } = await nx(token, input);
      return { isHit: said.includes('read the output from the cache'), output: await read(place, 'out') };
    }));

  it('Nx shows why a token is refused', async () => {
    expect((await nx('wrong', 'merged', [1])).said).toContain('the token is invalid');
  });
});

const sourceInC = (input: string) => ({ 'a.c': `const char *input = "${input}";\n` });

describeWith('ccache', 'ccache', installed('ccache'), () => {
  it.each(['flat', 'subdirs', 'bazel'])('with the layout %s', (layout) =>
    expectSharedCache(`ccache-${layout}`, async (token, input) => {
      const place = await bench.workspace(sourceInC(input));
      const env = {
        CCACHE_DIR: join(place.path, 'local'),
        CCACHE_REMOTE_STORAGE: `${bench.url}/cache/ccache-${layout}|layout=${layout}|bearer-token=${token}`,
      };
      await place.run('ccache', ['gcc', '-c', 'a.c', '-o', 'a.o'], env);
      const stats = await place.run('ccache', ['--print-stats'], env);
      return { isHit: /^remote_storage_hit\t[1-9]/m.test(stats), output: await read(place, 'a.o') };
    }),
  );
});

describeWith('sccache', 'sccache', installed('sccache'), () => {
  it('over WebDAV', async () => {
    // sccache's keys include the directory.
    const place = await bench.workspace();
    await expectSharedCache('sccache', async (token, input) => {
      await writeFile(join(place.path, 'a.c'), sourceInC(input)['a.c']);
      const [port] = await freePorts(1);
      const env = {
        SCCACHE_WEBDAV_ENDPOINT: `${bench.url}/cache/sccache`,
        SCCACHE_WEBDAV_TOKEN: token,
        SCCACHE_SERVER_PORT: `${port}`,
        SCCACHE_CONF: join(place.path, 'none'),
        SCCACHE_IDLE_TIMEOUT: '120',
      };
      await place.run('sccache', ['--start-server'], env);
      try {
        await place.run('sccache', ['gcc', '-c', 'a.c', '-o', 'a.o'], env);
        const outcomes = async () => {
          const { stats } = JSON.parse(await place.run('sccache', ['--show-stats', '--stats-format=json'], env));
          return {
            hits: stats.cache_hits.counts['C/C++'] ?? 0,
            uploads: stats.cache_writes + stats.cache_write_errors,
          };
        };
        // An upload follows the compilation.
        await expect.poll(outcomes).not.toEqual({ hits: 0, uploads: 0 });
        return { isHit: (await outcomes()).hits === 1, output: await read(place, 'a.o') };
      } finally {
        await place.run('sccache', ['--stop-server'], env);
      }
    });
  });
});

describeWith('Gradle', 'Gradle 9 or later', hasGradle(), () => {
  it('keeps its cache after an entry that is too large, and after a second write to a write-once key', async () => {
    const { data, root, writer } = await directoryWithAccounts();
    const flags = ['--data', data, '--cache', '4MiB', '--workers', '1'];
    const server = await startCairnServer(flags, { ownProcess: true });
    onTestFinished(async () => void (await server.stop()));
    const writeOnce = ['namespace', 'set', 'gradle', '--write-once', '--token', root];
    expect(await runCairn(writeOnce, { server: server.url })).toMatchObject({ code: 0 });
    const home = await bench.workspace();
    const build = async (...tasks: string[]) => {
      const place = await bench.workspace({
        'settings.gradle': `rootProject.name = 'app'
          buildCache {
            local { enabled = false }
            remote(HttpBuildCache) {
              url = '${server.url}/cache/gradle/'
              push = true
              credentials { username = 'token'; password = '${writer}' }
            }
          }`,
        'build.gradle': `[huge: 30000000, again: 100, last: 100].each { name, size ->
          def output = file(name)
          tasks.register(name) {
            inputs.property 'name', name
            outputs.file output
            outputs.cacheIf { true }
            // Runs without a lookup, as if another job had stored its entry meanwhile.
            outputs.upToDateWhen { name != 'again' }
            doLast { def bytes = new byte[size]; new Random().nextBytes(bytes); output.bytes = bytes }
          }
        }`,
      });
      return place.run('gradle', [...gradleFlags, ...tasks], gradleEnv(home));
    };
    await build('again');
    expect(await build('huge', 'again', 'last')).not.toContain('disabled');
    expect(await build('last')).toContain(':last FROM-CACHE');
    const headers = { authorization: `Bearer ${root}` };
    const metrics = await (await fetch(`${server.url}/metrics`, { headers })).text();
    for (const code of ['too_large', 'already_exists']) {
      expect(metrics).toContain(`cairn_gradle_discarded_entries_total{code="${code}"} 1`);
      expect(server.stderr()).toMatch(new RegExp(`${code}.*discarded a cache entry`));
    }
  });

  it('with a token as the password', async () => {
    const home = await bench.workspace();
    await expectSharedCache('gradle', async (token, input) => {
      const place = await bench.workspace({
        'settings.gradle': `rootProject.name = 'app'
          buildCache {
            local { enabled = false }
            remote(HttpBuildCache) {
              url = '${bench.url}/cache/gradle/'
              push = System.getenv('CAIRN_TOKEN') != '${placeholderToken}'
              credentials { username = 'token'; password = System.getenv('CAIRN_TOKEN') }
            }
          }`,
        'build.gradle': `task make {
          inputs.property 'input', file('in').text
          outputs.file 'out'
          outputs.cacheIf { true }
          doLast { file('out').text = file('in').text }
        }`,
        in: input,
      });
      const said = await place.run('gradle', [...gradleFlags, 'make'], { ...gradleEnv(home), CAIRN_TOKEN: token });
      return { isHit: said.includes('FROM-CACHE'), output: await read(place, 'out') };
    });
  });
});

describeWith('Maven', 'Maven 3.10 on Java 25, or later', hasMaven(), () => {
  it('with the build cache extension, and a token as the password', () =>
    expectSharedCache('maven', async (token, input) => {
      const place = await bench.workspace({
        '.mvn/extensions.xml': `<extensions><extension>
            <groupId>org.apache.maven.extensions</groupId>
            <artifactId>maven-build-cache-extension</artifactId>
            <version>1.3.0</version>
          </extension></extensions>`,
        '.mvn/maven-build-cache-config.xml': `<cache xmlns="http://maven.apache.org/BUILD-CACHE-CONFIG/1.0.0">
            <configuration><remote enabled="true" id="cairn"><url>${bench.url}/cache/maven</url></remote></configuration>
          </cache>`,
        'settings.xml': `<settings><servers><server>
            <id>cairn</id><username>token</username><password>\${env.CAIRN_TOKEN}</password>
          </server></servers></settings>`,
        'pom.xml': `<project>
            <modelVersion>4.0.0</modelVersion>
            <groupId>example</groupId><artifactId>app</artifactId><version>1</version>
          </project>`,
        [`src/main/resources/${input}.properties`]: input,
      });
      const flags = [
        `-Dmaven.build.cache.remote.save.enabled=${token !== placeholderToken}`,
        `-Dmaven.build.cache.location=${place.path}/local`,
      ];
      const env = { CAIRN_TOKEN: token, MAVEN_OPTS: '-XX:TieredStopAtLevel=1' };
      const said = await place.run(
        'mvn',
        ['--batch-mode', '--global-settings', 'settings.xml', ...flags, 'package'],
        env,
      );
      return { isHit: said.includes('Found cached build'), output: await read(place, 'target/app-1.jar') };
    }));
});

describeWith('Go', 'go', installed('go'), () => {
  it('through cairn gocacheprog', () =>
    expectSharedCache('go', async (token, input) => {
      // A package without imports, so that the standard library is not compiled.
      const place = await bench.workspace({
        'go.mod': 'module example.org/app\n\ngo 1.27\n',
        'app.go': `package app\n\nvar Input = "${input}"\n`,
      });
      const env = {
        GOCACHEPROG: `"${process.execPath}" "${bundledCairn}" gocacheprog${token === placeholderToken ? ' --no-upload' : ''}`,
        CAIRN_SERVER: bench.url,
        CAIRN_TOKEN: token,
        XDG_CACHE_HOME: join(place.path, '.cache'),
        GOCACHE: join(place.path, '.go'),
        GOTOOLCHAIN: 'local',
        GOFLAGS: '-buildvcs=false',
        GOPROXY: 'off',
      };
      const said = await place.run('go', ['build', '-x', '-trimpath', '-o', 'app.a'], env);
      expect(said).not.toContain('cairn gocacheprog:');
      return { isHit: !/\/compile /.test(said), output: await read(place, 'app.a') };
    }));
});

describeWith('Nix', 'nix', installed('nix'), () => {
  it('copies a path to the cache and back, with a token as the password', async () => {
    const place = await bench.workspace({ merged: 'merged', edited: 'edited' });
    const env = {
      NIX_STATE_DIR: join(place.path, 'var'),
      NIX_STORE_DIR: join(place.path, 'store'),
      NIX_LOG_DIR: join(place.path, 'log'),
      NIX_CONF_DIR: place.path,
      NIX_CONFIG: `experimental-features = nix-command\nbuild-users-group =\nsubstituters =\nnetrc-file = ${place.path}/netrc`,
      HOME: place.path,
    };
    const nix = async (args: string[], codes = [0]) => (await place.run('nix', args, env, codes)).trim();
    const become = async (token: string) => {
      await writeFile(join(place.path, 'netrc'), `machine 127.0.0.1 login token password ${token}\n`);
      await rm(join(place.path, '.cache'), { recursive: true, force: true });
    };
    const cache = `${bench.url}/cache/nix`;
    const [merged, edited] = [await nix(['store', 'add-file', 'merged']), await nix(['store', 'add-file', 'edited'])];
    await become(bench.tokens.ci);
    await nix(['copy', '--to', cache, merged]);
    await become(bench.tokens.developer);
    expect(await nix(['copy', '--to', cache, edited], [1])).toContain('403');
    await bench.publish('nix');
    for (const token of [bench.tokens.developer, placeholderToken]) {
      await become(token);
      await nix(['store', 'delete', merged]);
      await nix(['copy', '--no-check-sigs', '--from', cache, merged]);
      expect(await readFile(merged, 'utf8')).toBe('merged');
    }
  });
});
