// Builds the parts of the library that the packages `cairn` and `cairn-client` have in common: the client for browsers,
// the descriptors, and the declarations.

import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { compiled } from '../project.js';
import { bundle } from './bundle.js';
import { refuseServerCode } from './refuse-server-code.js';

/** A program passes the descriptors to its own copy of this package, whose types match no other copy's. */
const protobuf = /^@bufbuild\/protobuf/;

export interface LibraryTypes {
  /** The compiled modules, besides the client's, whose declarations the package exports. */
  readonly modules?: readonly string[];
  /** The imports that an installation resolves. The declarations of all other packages are copied. */
  readonly external?: RegExp;
}

/** Replaces `directory`. */
export async function buildLibrary(
  directory: string,
  { modules = [], external = /^node:/ }: LibraryTypes = {},
): Promise<void> {
  rmSync(directory, { recursive: true, force: true });
  await bundle(join(directory, 'browser'), {
    modules: [join(compiled, 'client/browser.js')],
    platform: 'browser',
    plugins: [refuseServerCode],
  });
  const proto = [join(compiled, 'client/proto.js')];
  await bundle(join(directory, 'proto'), { modules: proto, commonJs: proto, platform: 'browser', external: protobuf });
  copyTypes(join(directory, 'proto'), join(compiled, 'client/proto.js'), protobuf);
  for (const module of ['client/client.js', 'client/browser.js', ...modules]) {
    copyTypes(join(directory, 'types'), join(compiled, module), external);
  }
}

/** Copies the declarations of a module and of all that they import. Returns the module's path among the copies. */
function copyTypes(directory: string, module: string, external: RegExp): string {
  const inPackage = /.*\/node_modules\/(.*)/.exec(module)?.[1];
  const copy = join(directory, module.startsWith(compiled) ? relative(compiled, module) : `packages/${inPackage}`);
  const declarationsOf = (path: string) => path.replace(/\.js$/, '.d.ts');
  const target = declarationsOf(copy);
  if (existsSync(target)) return copy;
  mkdirSync(dirname(target), { recursive: true });
  // The empty file ends import cycles.
  writeFileSync(target, '');
  const specifiers = /(?<=^(?:import|export) .*from ['"]|^import ['"]|\bimport\(['"])(?<!^ *\*.*)[^'"]+/gm;
  const text = readFileSync(declarationsOf(module), 'utf8').replace(specifiers, (name) => {
    if (external.test(name)) return name;
    const imported = name.startsWith('.') ? resolve(dirname(module), name) : fileURLToPath(import.meta.resolve(name));
    return `./${relative(dirname(target), copyTypes(directory, imported, external))}`;
  });
  writeFileSync(target, text);
  return copy;
}
