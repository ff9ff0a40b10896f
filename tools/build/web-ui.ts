// Bundles the web UI into dist/web.

import { existsSync, globSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, parse, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';
import type { InlineConfig, Plugin, Rolldown } from 'vite';
import { project, toolsBuildInfo } from '../project.js';
import { writeNotices } from './notices.js';
import { refuseServerCode } from './refuse-server-code.js';
import { sbomName } from './sbom.js';

const root = join(project, 'src/web');
const made = join(project, 'dist/web');

/** The dynamic imports that are loaded on demand, by their specifiers. Only previews need these large libraries. */
const lazyModules = {
  marked: 'marked',
  diff: 'diff',
  './open-pdf.js': join(root, 'content/open-pdf.ts'),
};

/** Does nothing if no source has changed. */
export async function bundleWebUi(): Promise<void> {
  // Written last, so that a failed build is repeated.
  const sbom = join(made, sbomName);
  if (!existsSync(sbom) || statSync(sbom).mtimeMs < changedAt()) await build();
}

/** Returns the latest modification time of all files that the bundle can depend on. */
function changedAt(): number {
  const sources = globSync(['src/{web,client,base,lib/blake3,format,gen}/**', 'package.json'], { cwd: project });
  return Math.max(...[...sources, toolsBuildInfo].map((path) => statSync(resolve(project, path)).mtimeMs));
}

async function build(): Promise<void> {
  const { build: bundle } = await import('vite');
  const modules = new Set<string>();
  const listModules: Plugin = { name: 'list-modules', moduleParsed: ({ id }) => void modules.add(id) };
  const plugins = [listModules, refuseServerCode];
  const common: InlineConfig = {
    plugins,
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
  // That check reports a busy machine, and no fault.
  const checks = { pluginTimings: false };
  const how = {
    outDir: made,
    emptyOutDir: false,
    chunkSizeWarningLimit: 1000,
    assetsInlineLimit: 0,
    target: 'es2025',
    modulePreload: { polyfill: false },
  };
  rmSync(made, { recursive: true, force: true });
  const lazyUrls = new Map<string, string>();
  for (const [specifier, input] of Object.entries(lazyModules)) {
    const rolldownOptions = {
      input: { [parse(specifier).name]: input },
      output,
      checks,
      preserveEntrySignatures: 'strict',
    } as const;
    const built = (await bundle({ ...common, build: { ...how, rolldownOptions } })) as Rolldown.RolldownOutput;
    lazyUrls.set(specifier, `../${built.output[0].fileName}`);
  }
  const resolveDynamicImport = (specifier: string) => {
    const id = lazyUrls.get(specifier);
    return id === undefined ? null : { id, external: true };
  };
  await bundle({
    ...common,
    plugins: [...plugins, { name: 'lazy-modules', resolveDynamicImport }],
    oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
    worker: { format: 'es', plugins: () => plugins, rolldownOptions: { output, checks } },
    build: { ...how, rolldownOptions: { output, checks } },
  });
  // The service worker needs a stable name without a hash. The browser checks it for updates.
  await bundle({
    ...common,
    build: {
      ...how,
      rolldownOptions: {
        input: join(root, 'content/credentials-worker.ts'),
        checks,
        output: { ...output, entryFileNames: 'ui/[name].js' },
      },
    },
  });
  for (const name of readdirSync(join(made, 'ui'))) {
    if (!/\.(m?js|css|svg|wasm)$/.test(name)) continue;
    const path = join(made, 'ui', name);
    writeFileSync(`${path}.gz`, gzipSync(readFileSync(path), { level: 9 }));
  }
  writeNotices(made, modules);
}
