// Builds this package's dist/ from the project's compiled client. Packages that load files at run time are
// dependencies. Of the others, only the code in use is bundled.

import { copyFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildLibrary, bundleClient } from '../../dist-tools/build/library.js';
import { manifestOf, project } from '../../dist-tools/project.js';

const output = fileURLToPath(new URL('dist', import.meta.url));
const dependenciesOf = (manifest) => ({ ...manifest.dependencies, ...manifest.optionalDependencies });
const manifest = manifestOf(dirname(output));

/** The package must install the versions that the project tests. */
function checkVersions() {
  const [own, tested] = [manifest, manifestOf(project)].map((each) => ({
    version: each.version,
    ...dependenciesOf(each),
    ...each.peerDependencies,
  }));
  for (const [name, version] of Object.entries(own)) {
    if (version !== tested[name]) throw new Error(`sdk/typescript/package.json: "${name}" must be ${tested[name]}`);
  }
}

checkVersions();
await buildLibrary(output);
const entries = ['client.js', 'sync/sync-worker.js', 'checkout/entry-worker.js'];
await bundleClient(join(output, 'node'), 'node', entries, Object.keys(dependenciesOf(manifest)));
copyFileSync(join(project, 'LICENSE'), join(output, 'LICENSE'));
