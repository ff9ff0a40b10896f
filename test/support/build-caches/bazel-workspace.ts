// A workspace in which Bazel 9 from conda-forge builds without a network, for tests and benchmarks. Each output is a
// slice of Node's executable, which compresses as compiled code does. A Bazel server runs until `close`, because
// starting one costs seconds of CPU time.

import { execFile } from 'node:child_process';
import { mkdir, readdir, realpath, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { nodeCodePath } from '../content/node-code.js';

/** The package's `bazel` is a script that forces batch mode, and hides the exit code of this program. */
export const bazelProgram = 'bazel-real';

/** The modules that Bazel's built-in tools depend on. Empty ones take their place. */
const implicitModules = [
  ...['rules_license', 'buildozer', 'platforms', 'zlib', 'protobuf'],
  ...['rules_java', 'rules_cc', 'rules_python', 'rules_shell', 'apple_support'],
];
/** Bazel accepts a replacement for these only if the workspace depends on them. */
const declaredModules = ['bazel_features', 'rules_apple', 'rules_swift', 'abseil-cpp'];
const modules = [...implicitModules, ...declaredModules];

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

// `genrule` would need the real shell rules.
const rules = `
def _shell(ctx):
    declare = ctx.actions.declare_directory if ctx.attr.is_tree else ctx.actions.declare_file
    output = declare(ctx.label.name + ".out")
    arguments = ["-c", ctx.attr.script, output.path] + [file.path for file in ctx.files.inputs]
    ctx.actions.run(
        executable = "/bin/sh",
        arguments = arguments,
        inputs = ctx.files.inputs,
        outputs = [output],
        use_default_shell_env = True,
    )
    return DefaultInfo(files = depset([output]))

shell = rule(
    implementation = _shell,
    attrs = {"script": attr.string(), "inputs": attr.label_list(), "is_tree": attr.bool()},
)
`;

export interface BazelAction {
  readonly name: string;
  /** A shell script. `$0` is the output, `$@` are the inputs, and `$SALT` is the salt of the build. */
  readonly script: string;
  /** The names of other actions. */
  readonly inputs?: readonly string[];
  /** Whether the output is a directory. */
  readonly isTree?: boolean;
}

export interface BazelBuild {
  /** Builds with different salts share no action and no output. */
  readonly salt: string;
  readonly flags: readonly string[];
  /** The names of actions. Default: all. */
  readonly targets?: readonly string[];
}

/** Returns a command that prints the salt, and about `size` bytes that depend on `index`. */
export async function printSlice(index: number, size: number): Promise<string> {
  const path = nodeCodePath();
  const { size: available } = await stat(path);
  const offset = Math.floor(((index * Math.SQRT2) % 1) * Math.max(0, available - size));
  return `{ echo "$SALT ${index}"; tail -c +${offset + 1} '${path}' | head -c ${size}; }`;
}

/** The flags for a cache at this URL, over gRPC. */
export function grpcCache(url: string, token?: string): string[] {
  return [`--remote_cache=grpc://${new URL(url).host}`, ...bearer(token)];
}

export function bearer(token: string | undefined): string[] {
  return token === undefined ? [] : [`--remote_header=authorization=Bearer ${token}`];
}

export class BazelWorkspace {
  private constructor(
    private readonly program: string,
    private readonly directory: string,
    private readonly startup: readonly string[],
  ) {}

  /** `program` is the path of `bazelProgram`. `startup` has additional startup options. */
  static async create(
    program: string,
    directory: string,
    actions: readonly BazelAction[],
    startup: readonly string[] = [],
  ): Promise<BazelWorkspace> {
    const targets = actions.map(({ name, script, inputs = [], isTree }) => {
      const attributes = `inputs = ${JSON.stringify(inputs)}, is_tree = ${isTree ? 'True' : 'False'}`;
      return `shell(name = "${name}", script = ${JSON.stringify(script)}, ${attributes})\n`;
    });
    const files: [path: string, text: string][] = [
      ['MODULE.bazel', declaredModules.map((name) => `bazel_dep(name = "${name}")\n`).join('')],
      ['shell.bzl', rules],
      ['BUILD', `load(":shell.bzl", "shell")\nplatform(name = "here")\n${targets.join('')}`],
      ['.bazelignore', 'modules\n'],
      ['registry/bazel_registry.json', '{}'],
      ...modules.flatMap((name): typeof files => [
        [`modules/${name}/MODULE.bazel`, `module(name = "${name}")\n`],
        [`modules/${name}/BUILD`, ''],
      ]),
    ];
    for (const [path, text] of files) {
      await mkdir(dirname(join(directory, 'workspace', path)), { recursive: true });
      await writeFile(join(directory, 'workspace', path), text);
    }
    // The package works only with the installation that it has unpacked itself, and with its own Java.
    const prefix = dirname(dirname(await realpath(program)));
    const installs = join(prefix, 'share/bazel/install');
    const install = (await readdir(installs)).find((entry) => !entry.endsWith('.lock'))!;
    return new BazelWorkspace(program, directory, [
      '--nosystem_rc',
      '--nohome_rc',
      `--install_base=${join(installs, install)}`,
      `--server_javabase=${join(prefix, 'lib/jvm')}`,
      `--output_user_root=${join(directory, 'root')}`,
      // Ends a server whose owner was killed.
      '--max_idle_secs=120',
      // The JVM's optimizing compiler would take more CPU time than it saves.
      '--host_jvm_args=-XX:TieredStopAtLevel=1',
      ...startup,
    ]);
  }

  /** Returns Bazel's log. Throws if the build fails. */
  build({ salt, flags, targets = ['all'] }: BazelBuild): Promise<string> {
    const labels = targets.map((name) => `//:${name}`);
    return this.#run('build', '--noshow_progress', ...offline, `--action_env=SALT=${salt}`, ...flags, ...labels);
  }

  writeBazelrc(text: string): Promise<void> {
    return writeFile(join(this.directory, 'workspace/.bazelrc'), text);
  }

  /** Removes all outputs, and Bazel's memory of them. */
  async clean(): Promise<void> {
    await this.#run('clean', ...offline);
  }

  outputOf(action: string): string {
    return join(this.directory, 'workspace/bazel-bin', `${action}.out`);
  }

  async close(): Promise<void> {
    await this.#run('shutdown');
    await promisify(execFile)('chmod', ['-R', 'u+w', this.directory]);
    await rm(this.directory, { recursive: true, force: true });
  }

  async #run(...args: readonly string[]): Promise<string> {
    const options = { cwd: join(this.directory, 'workspace'), maxBuffer: 2 ** 28 };
    return (await promisify(execFile)(this.program, [...this.startup, ...args], options)).stderr;
  }
}

/** The number of actions that a build took from the remote cache, according to its log. */
export function remoteHits(log: string): number {
  return Number(/(\d+) remote cache hit/.exec(log)?.[1] ?? 0);
}
