// Installs each client into an empty directory outside the checkout. Each function returns the command line of a program
// that takes `sync|checkout NAME DIRECTORY`, uses the account root on CAIRN_SERVER, and prints the digest after a sync.

import { cp, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { projectRoot } from '../support/runner/project-root.js';
import { clientsDirectory, pythonProgram, run } from './toolchains.js';

export async function installTypeScript(cwd: string): Promise<string[]> {
  const npm = (...args: string[]) => run('npm', [...args, '--no-update-notifier'], [0], { cwd });
  const source = join(projectRoot, 'sdk/typescript');
  // The package's `prepack` would first compile the project again, while other tests run from its output.
  await run(process.execPath, [join(source, 'build.js')]);
  const { stdout } = await npm('pack', '--silent', '--ignore-scripts', source);
  await npm(
    'install',
    '--prefix',
    cwd,
    '--prefer-offline',
    '--ignore-scripts',
    '--no-audit',
    '--no-fund',
    `./${stdout.trim()}`,
  );
  const program = `
    import { connect, formatHash } from 'cairn-client';
    const [verb, name, directory] = process.argv.slice(1);
    const credentials = { user: 'root', password: process.env.CAIRN_PASSWORD };
    const timeouts = { timeoutMilliseconds: 240_000, connectTimeoutMilliseconds: 240_000 };
    const client = connect(process.env.CAIRN_SERVER, { ...credentials, ...timeouts });
    if (verb === 'sync') console.log(formatHash((await client.sync(directory, { name })).tree));
    else await client.checkout(name, directory);`;
  return [process.execPath, '--no-addons', '--input-type=module', '--eval', program];
}

/** A Go module is distributed as its source. */
export async function installGo(cwd: string): Promise<string[]> {
  await cp(join(clientsDirectory, 'go-content'), cwd, { recursive: true });
  await cp(join(projectRoot, 'sdk/go'), join(cwd, 'sdk'), { recursive: true });
  await run('go', ['mod', 'edit', '-replace', 'github.com/lumeofs/lumeofs-go-sdk=./sdk'], [0], { cwd });
  await run('go', ['build', '-ldflags=-s -w', '-o', 'program', '.'], [0], { cwd });
  return [join(cwd, 'program')];
}

/** The wheel's dependencies come from the environment of `pythonProgram`. */
export async function installPython(cwd: string): Promise<string[]> {
  const python = await pythonProgram();
  const offline = ['--no-index', '--no-deps', '--no-build-isolation', '--disable-pip-version-check'];
  const pip = (...args: string[]) => run(python, ['-m', 'pip', ...args, ...offline], [0], { cwd });
  await pip('wheel', join(projectRoot, 'sdk/python'));
  await pip('install', '--target', cwd, ...(await readdir(cwd)));
  const program = `
import os, sys, cairn, lumeofs
assert all(package.__file__.startswith(os.getcwd()) for package in (cairn, lumeofs))
verb, name, directory = sys.argv[1:]
options = dict(username="root", password=os.environ["CAIRN_PASSWORD"], timeout=240, connect_timeout=240)
with cairn.connect(**options) as client:
    print(client.sync(directory, name=name) if verb == "sync" else client.checkout(name, directory, force=True))`;
  return [python, '-c', program];
}
