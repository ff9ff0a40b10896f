// The second step of `npm run build`: bundles the web UI into dist/web, unless no source has changed.

import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';

const root = dirname(fileURLToPath(import.meta.url));
const project = join(root, '../..');
const made = join(project, 'dist/web');

/** Returns the latest modification time of all files that the bundle can depend on. */
function changedAt() {
  const modules = ['web', 'client', 'base', 'lib/blake3', 'format', 'gen'];
  const sources = modules.flatMap((module) =>
    readdirSync(join(project, 'src', module), { recursive: true, withFileTypes: true }).map((entry) =>
      join(entry.parentPath, entry.name),
    ),
  );
  return Math.max(...[...sources, join(project, 'package.json')].map((path) => statSync(path).mtimeMs));
}

async function build() {
  const { build: bundle } = await import('vite');
  const common = {
    configFile: false,
    root,
    // Relative URLs, because a proxy may mount the server under a path prefix.
    base: './',
    logLevel: 'warn',
  };
  // One bundle for the UI and one for its worker load faster than many small chunks.
  const output = {
    codeSplitting: false,
    entryFileNames: 'ui/[name]-[hash].js',
    assetFileNames: 'ui/[name]-[hash][extname]',
  };
  const how = { outDir: made, assetsInlineLimit: 0, target: 'es2022', modulePreload: { polyfill: false } };
  await bundle({
    ...common,
    oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
    worker: { format: 'es', rolldownOptions: { output } },
    build: { ...how, emptyOutDir: true, rolldownOptions: { output } },
  });
  // The service worker needs a stable name without a hash. The browser checks it for updates.
  await bundle({
    ...common,
    build: {
      ...how,
      emptyOutDir: false,
      rolldownOptions: {
        input: join(root, 'content/credentials-worker.ts'),
        output: { ...output, entryFileNames: 'ui/[name].js' },
      },
    },
  });
  for (const name of readdirSync(join(made, 'ui'))) {
    const path = join(made, 'ui', name);
    writeFileSync(`${path}.gz`, gzipSync(readFileSync(path), { level: 9 }));
  }
}

const document = join(made, 'index.html');
if (!existsSync(document) || statSync(document).mtimeMs < changedAt()) await build();
