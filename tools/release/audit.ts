// `npm run audit`: fails if a package that users receive has a known vulnerability. The lock file marks bundled packages
// as `dev`, like the test tools, so npm gets a second lock file with only the packages of the SBOMs.

import { spawnSync } from 'node:child_process';
import { globSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { readSbom, sbomName } from '../build/sbom.js';
import { compiled, project } from '../project.js';

const bundled = globSync(`**/${sbomName}`, { cwd: compiled }).flatMap((path) => readSbom(join(compiled, path)));
if (bundled.length === 0) throw new Error(`${compiled} has no SBOM: run "npm run build"`);

// Aliases let several versions of a package lie side by side.
const aliases = [...new Map(bundled.map(({ name, version }) => [`${name}-${version}`, { name, version }]))];
const root = {
  dependencies: Object.fromEntries(aliases.map(([alias, { name, version }]) => [alias, `npm:${name}@${version}`])),
};
const packages = Object.fromEntries([['', root], ...aliases.map(([alias, each]) => [`node_modules/${alias}`, each])]);

const directory = mkdtempSync(join(tmpdir(), 'cairn-audit-'));
try {
  writeFileSync(join(directory, 'package.json'), JSON.stringify(root));
  writeFileSync(join(directory, 'package-lock.json'), JSON.stringify({ lockfileVersion: 3, packages }));
  audit(`${aliases.length} bundled packages`, directory);
  audit('the installed dependencies', project);
} finally {
  rmSync(directory, { recursive: true });
}

function audit(subject: string, prefix: string): void {
  console.log(`Auditing ${subject}`);
  const flags = ['--package-lock-only', '--omit=dev', '--loglevel=notice', '--prefix', prefix];
  const { status, error } = spawnSync('npm', ['audit', ...flags], { stdio: 'inherit' });
  if (error !== undefined) throw error;
  if (status !== 0) process.exitCode = 1;
}
