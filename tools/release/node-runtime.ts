// The Node binary that goes into a release archive. It must run on machines that have nothing else installed.

import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';

export interface NodeRuntime {
  readonly binary: string;
  readonly license: string;
  readonly version: string;
}

interface Description {
  readonly binary: string;
  readonly version: string;
  readonly platform: string;
  /** The options that it was compiled with. */
  readonly variables: Readonly<Record<string, unknown>>;
}

/** The platform whose add-ons npm has installed. */
export const platform = `${process.platform}-${process.arch}`;

const describeItself = `JSON.stringify({
  binary: process.execPath,
  version: process.versions.node,
  platform: process.platform + '-' + process.arch,
  variables: process.config.variables,
})`;

/** Relative to the binary's folder: in the official archives and images, and in packages of them. */
const licensePaths = ['../LICENSE', '../share/doc/nodejs/LICENSE', '../share/doc/nodejs/copyright'];

/** Throws if an archive with that program would not work. `versionMin` is like `26.10`. */
export function findRuntime(program: string, versionMin: string): NodeRuntime {
  const refusal = (reason: string, cause?: unknown) =>
    new Error(
      `${program} ${reason}: unpack an official build of Node ${versionMin} or newer, and run "npm run release -- --node FOLDER/bin/node"`,
      { cause },
    );
  let node: Description;
  try {
    node = JSON.parse(execFileSync(program, ['--print', describeItself], { encoding: 'utf8', stdio: 'pipe' }));
  } catch (cause) {
    throw refusal('does not run as Node', cause);
  }
  const { binary, version, variables } = node;
  if (version.localeCompare(versionMin, 'en', { numeric: true }) < 0) throw refusal(`is older than Node ${versionMin}`);
  if (node.platform !== platform) throw refusal(`is for ${node.platform}, but the add-ons are for ${platform}`);
  if (Object.entries(variables).some(([name, value]) => name.startsWith('node_shared') && value === true)) {
    throw refusal('needs shared libraries that other machines lack');
  }
  const license = licensePaths.map((path) => join(dirname(binary), path)).find(existsSync);
  if (license === undefined) throw refusal('has no LICENSE file above its folder');
  return { binary, license, version };
}
