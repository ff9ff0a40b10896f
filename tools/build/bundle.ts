// Bundles compiled modules into one flat directory, because workers are resolved relative to a chunk.

import { build, type InputOptions, type OutputOptions, type Plugin } from 'rolldown';
import { embedFiles } from './embed-files.js';
import { writeNotices } from './notices.js';

export interface Bundle extends Pick<InputOptions, 'platform' | 'external' | 'plugins'> {
  /** The entry points that become `NAME.js`. */
  readonly modules: readonly string[];
  /** Those that also become `NAME.cjs`, for loaders that cannot require an ES module, such as Jest's. */
  readonly commonJs?: readonly string[];
}

/** An application's bundler may turn a module into CommonJS, in which `import.meta` is empty. */
const requireInAnyFormat: Plugin = {
  name: 'require-in-any-format',
  renderChunk: (code, _chunk, { format }) =>
    format === 'es' ? code.replace(/(?<=createRequire(\$\d+)?\(import\.meta\.url)\)/g, ' ?? __filename)') : null,
};

export async function bundle(directory: string, { modules, commonJs = [], plugins, ...rest }: Bundle): Promise<void> {
  const sources = new Set<string>();
  const write = async (input: readonly string[], format: OutputOptions) => {
    const { output } = await build({
      ...rest,
      input: [...input],
      plugins: [embedFiles(sources), requireInAnyFormat, plugins],
      // With the annotations, an application's bundler drops what it does not use.
      output: { dir: directory, comments: { annotation: true, jsdoc: false, legal: false }, ...format },
      logLevel: 'warn',
      // Some imports are dynamic so that the command starts faster. The library loads those modules anyway.
      checks: { ineffectiveDynamicImport: false, pluginTimings: false },
    });
    for (const chunk of output) if (chunk.type === 'chunk') for (const id of chunk.moduleIds) sources.add(id);
  };
  if (commonJs.length > 0) {
    const names = { entryFileNames: '[name].cjs', chunkFileNames: '[name]-[hash].cjs' };
    // Jest refuses `import()` in CommonJS.
    await write(commonJs, { format: 'cjs', strict: true, dynamicImportInCjs: false, ...names });
  }
  await write(modules, { entryFileNames: '[name].js' });
  writeNotices(directory, sources);
}
