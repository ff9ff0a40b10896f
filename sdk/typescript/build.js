// Builds this package's dist/, or the directory in the argument, from the project's compiled client. Add-ons and the
// worker pool are dependencies. Of the others, only the code in use is bundled.

import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundle } from '../../dist-tools/build/bundle.js';
import { buildLibrary } from '../../dist-tools/build/library.js';
import { compiled, manifestOf, project } from '../../dist-tools/project.js';

const home = fileURLToPath(new URL('.', import.meta.url));
const output = process.argv[2] ?? join(home, 'dist');
const dependenciesOf = (manifest) => ({ ...manifest.dependencies, ...manifest.optionalDependencies });
const manifest = manifestOf(home);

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
const [client, ...workers] = ['client.js', 'sync/sync-worker.js', 'checkout/entry-worker.js'].map((entry) =>
  join(compiled, 'client', entry),
);
await bundle(join(output, 'node'), {
  modules: [client, ...workers],
  commonJs: [client],
  platform: 'node',
  external: Object.keys(dependenciesOf(manifest)),
});
copyFileSync(join(project, 'LICENSE'), join(output, 'LICENSE'));
