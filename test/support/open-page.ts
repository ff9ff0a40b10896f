// A browser that tests use as people do. It needs `npm run build`, which makes the page.

import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core';
import { browserFlags, browserProgram } from './browser.js';
import { projectRoot } from './project-root.js';

/** The browser's path; undefined where none is installed. */
export const browserPath: string | undefined =
  browserProgram &&
  process.env.PATH?.split(delimiter)
    .map((folder) => join(folder, browserProgram!))
    .find(existsSync);

/** `cairn` as it is installed: the bundle that other tests run has no page. */
export const installedCairn = join(projectRoot, 'bin/cairn');

/** Makes the page, unless it is up to date. */
export function buildPage(): void {
  execFileSync(process.execPath, [join(projectRoot, 'src/web/build.js')]);
}

export function startBrowser(path: string): Promise<Browser> {
  return chromium.launch({ executablePath: path, args: browserFlags });
}

export interface WatchedPage {
  readonly page: Page;
  /** What the browser has complained of: errors of scripts, and what the policy of the page forbids. */
  readonly complaints: readonly string[];
}

export async function openPage(
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<WatchedPage> {
  const context = await browser.newContext({ locale: 'en-GB', viewport: { width: 1200, height: 800 }, ...options });
  // As long as tests wait for anything else.
  context.setDefaultTimeout(240_000);
  const page = await context.newPage();
  const complaints: string[] = [];
  page.on('pageerror', (error) => complaints.push(String(error)));
  page.on('console', (message) => {
    // That a server refuses something is shown to people, and need not be an error of the page.
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
      complaints.push(message.text());
  });
  await page.goto(url);
  return { page, complaints };
}
