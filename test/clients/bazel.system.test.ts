// Bazel 9 from conda-forge, with a workspace that needs no network. Each call costs seconds of CPU time, so one
// build stores and one hits.

import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type CairnServerProcess, startCairnServer } from '../support/cairn-process.js';
import { startCuttingProxy } from '../support/cutting-proxy.js';
import { describeWith } from '../support/shared.js';
import { compressibleBytes } from '../support/zstd-frames.js';
import { installed, run } from './toolchains.js';

/** The modules that Bazel's built-in tools depend on. Empty ones take their place. */
const implicitModules = [
  'rules_license',
  'buildozer',
  'platforms',
  'zlib',
  'protobuf',
  'rules_java',
  'rules_cc',
  'rules_python',
  'rules_shell',
  'apple_support',
];
/** Bazel accepts a replacement for these only if the workspace depends on them. */
const declaredModules = ['bazel_features', 'rules_apple', 'rules_swift', 'abseil-cpp'];
const modules = [...implicitModules, ...declaredModules];

const content = compressibleBytes(5_000_000);

const files: Readonly<Record<string, string | Uint8Array>> = {
  'MODULE.bazel': declaredModules.map((name) => `bazel_dep(name = "${name}")\n`).join(''),
  // `genrule` would need the real shell rules.
  'copy.bzl': `
def _copy(ctx):
    output = ctx.actions.declare_file(ctx.label.name)
    source = ctx.file.source
    ctx.actions.run(executable = "/bin/cp", arguments = [source.path, output.path], inputs = [source], outputs = [output])
    return DefaultInfo(files = depset([output]))

copy = rule(implementation = _copy, attrs = {"source": attr.label(allow_single_file = True)})
`,
  BUILD: 'load(":copy.bzl", "copy")\nplatform(name = "here")\ncopy(name = "output", source = "input")\n',
  input: content,
  '.bazelignore': 'modules\n',
  'registry/bazel_registry.json': '{}',
  ...Object.fromEntries(
    modules.flatMap((name) => [
      [`modules/${name}/MODULE.bazel`, `module(name = "${name}")\n`],
      [`modules/${name}/BUILD`, ''],
    ]),
  ),
};

const offline = [
  '--registry=file://%workspace%/registry',
  '--repository_disable_download',
  '--lockfile_mode=off',
  '--incompatible_autoload_externally=',
  '--host_platform=//:here',
  '--platforms=//:here',
  '--spawn_strategy=local',
  ...modules.map((name) => `--override_module=${name}=%workspace%/modules/${name}`),
];

// The package's `bazel` is a script that hides the exit code of this program.
describeWith('Bazel 9', 'Bazel from conda-forge', installed('bazel-real'), (bazel) => {
  let directory: string;
  let server: CairnServerProcess;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-bazel-'));
    server = await startCairnServer(['--data', join(directory, 'data'), '--gateway', 'bazel', '--workers', '1']);
    for (const [path, bytes] of Object.entries(files)) {
      await mkdir(dirname(join(directory, 'workspace', path)), { recursive: true });
      await writeFile(join(directory, 'workspace', path), bytes);
    }
  });
  afterAll(async () => {
    await server.stop();
    await run('chmod', ['-R', 'u+w', directory]);
    await rm(directory, { recursive: true, force: true });
  });

  /** Builds with an empty output directory. Returns Bazel's log, and the output. */
  async function build(name: string, url: string): Promise<{ log: string; output: Buffer }> {
    const cwd = join(directory, 'workspace');
    const prefix = dirname(dirname((await run('sh', ['-c', 'command -v "$0"', bazel])).stdout));
    // The package works only with the installation that it has unpacked itself, and with its own Java.
    const installs = join(prefix, 'share/bazel/install');
    const install = (await readdir(installs)).find((entry) => !entry.endsWith('.lock'))!;
    const startup = [
      '--batch',
      '--ignore_all_rc_files',
      `--install_base=${join(installs, install)}`,
      `--server_javabase=${join(prefix, 'lib/jvm')}`,
      `--output_user_root=${join(directory, name)}`,
      // The JVM exits too soon to benefit from its optimizing compiler.
      '--host_jvm_args=-XX:TieredStopAtLevel=1',
    ];
    const remote = [`--remote_cache=grpc://${new URL(url).host}`, '--remote_cache_compression'];
    const { stderr } = await run(bazel, [...startup, 'build', ...offline, ...remote, '//:output'], [0], { cwd });
    return { log: stderr, output: await readFile(join(cwd, 'bazel-bin/output')) };
  }

  it('stores and fetches an output with --remote_cache_compression', async () => {
    const proxy = await startCuttingProxy(server.url);
    let bytesToBazel = 0;
    proxy.alter = (bytes) => {
      bytesToBazel += bytes.length;
    };
    try {
      expect((await build('first', proxy.url)).log).not.toContain('remote cache hit');
      const { log, output } = await build('second', proxy.url);
      expect(log).toContain('1 remote cache hit');
      expect(output.equals(content)).toBe(true);
      expect(Math.max(proxy.bytesToServer, bytesToBazel)).toBeLessThan(content.length / 2);
    } finally {
      await proxy.close();
    }
  });
});
