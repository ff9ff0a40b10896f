// Drives the web UI in a real browser. Requires `npm run build`.

import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import axe from 'axe-core';
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core';
import { expect } from 'vitest';
import { projectRoot } from '../runner/project-root.js';
import { browserFlags, browserProgram } from './browser.js';

/** The browser's path; undefined where none is installed. */
export const browserPath: string | undefined =
  browserProgram &&
  process.env.PATH?.split(delimiter)
    .map((folder) => join(folder, browserProgram!))
    .find(existsSync);

/** The installed `cairn`; the bundle that other tests run has no web UI. */
export const installedCairn = join(projectRoot, 'bin/cairn');

export function startBrowser(path: string): Promise<Browser> {
  return chromium.launch({ executablePath: path, args: browserFlags });
}

async function accessibilityViolations(page: Page): Promise<string[]> {
  await page.evaluate(axe.source);
  const { violations } = (await page.evaluate('axe.run()')) as axe.AxeResults;
  return violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html}`);
}

/** Fails if axe finds a violation that lasts. A single check would race with a view that is still loading or resizing. */
export async function expectAccessible(page: Page): Promise<void> {
  await expect.poll(() => accessibilityViolations(page), { message: page.url() }).toEqual([]);
}

export interface WatchedPage {
  readonly page: Page;
  /** Script errors and Content Security Policy violations. */
  readonly complaints: readonly string[];
}

export async function openPage(
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<WatchedPage> {
  const context = await browser.newContext({ locale: 'en-GB', viewport: { width: 1200, height: 800 }, ...options });
  // The same timeout as other waits in tests.
  context.setDefaultTimeout(240_000);
  const page = await context.newPage();
  const complaints: string[] = [];
  page.on('pageerror', (error) => complaints.push(String(error)));
  page.on('console', (message) => {
    // A request that the server rejects is shown to the user, and is not necessarily a bug in the UI.
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
      complaints.push(message.text());
  });
  await page.goto(url);
  return { page, complaints };
}
