// Loads optional native add-ons. The name is a variable, so an application's bundler does not follow it.

import { createRequire } from 'node:module';

/** Undefined if the package is not installed, or has no build for this system. */
export function loadAddon<Addon>(name: string): Addon | undefined {
  try {
    return Reflect.apply(createRequire(import.meta.url), undefined, [name]) as Addon;
  } catch {
    return undefined;
  }
}
