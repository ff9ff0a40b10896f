// The second half of `npm run build`: makes the page that the server serves, in dist/web. Does nothing if nothing has changed, so
// that `npm start` stays quick.

import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';

const root = dirname(fileURLToPath(import.meta.url));
const project = join(root, '../..');
const made = join(project, 'dist/web');

/** When the last of these files was changed, which are all that the page may be made from. */
function changedAt() {
  const rooms = ['web', 'client', 'base', 'lib/blake3', 'format', 'gen'];
  const sources = rooms.flatMap((room) =>
    readdirSync(join(project, 'src', room), { recursive: true, withFileTypes: true }).map((entry) =>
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
    // A proxy may have the server below a path.
    base: './',
    logLevel: 'warn',
  };
  // One script for the page, and one for its worker, are there sooner than many small ones.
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
  // The browser asks for this one by its name, and looks for changes by itself.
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
