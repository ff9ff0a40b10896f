// The checkout that is being built, and the manifests of its packages.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The tools run from dist-tools/, and the tests import them from tools/. Both are directly in the checkout. */
export const project = fileURLToPath(new URL('..', import.meta.url));
export const compiled = join(project, 'dist');
/** The compiler rewrites this file when a tool has changed, which outdates the bundles. */
export const toolsBuildInfo = join(project, 'dist-tools/.tsbuildinfo');

export interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license: string;
  readonly engines: { readonly node: string };
  readonly files: readonly string[];
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

export function manifestOf(directory: string): Manifest {
  return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) as Manifest;
}
