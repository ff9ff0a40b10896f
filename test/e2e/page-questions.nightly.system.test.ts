// Goes through every destructive control of the web UI, and compares the words of its question with what is gone afterwards.

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { formatHash, hashHex } from '../../src/base/digest.js';
import { errorCode } from '../../src/base/errors.js';
import type { CairnClient, FileClient } from '../../src/client/client.js';
import { startTeams, type Teams } from '../support/access/teams.js';
import { browserPath, openPage, startBrowser } from '../support/browser/open-page.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';

/** A server, and a record of all that a case has put there. */
class Store {
  readonly #probes = new Map<string, () => Promise<boolean>>();
  readonly client: CairnClient;

  constructor(
    readonly teams: Teams,
    readonly files: FileClient,
  ) {
    this.client = teams.root.client;
  }

  watch(item: string, isThere: () => Promise<boolean>): void {
    this.#probes.set(item, isThere);
  }

  watchPath(item: string, path: string, caller = this.teams.root): void {
    this.watch(item, async () => {
      const status = await caller.status(`GET ${path}`);
      expect([200, 401, 403, 404]).toContain(status);
      return status === 200;
    });
  }

  async gone(): Promise<string[]> {
    const gone: string[] = [];
    for (const [item, isThere] of this.#probes) if (!(await isThere())) gone.push(item);
    return gone.sort();
  }

  /** Adds a version for each name. All have the same content, so that only their numbers tell them apart. */
  async addFiles(...names: string[]): Promise<void> {
    for (const name of names) {
      const { file_id, version } = await this.files.upload(name, 'content');
      this.watchPath(`${name}@${version}`, `/api/v1/files/${file_id}/info?version=${version}`);
    }
  }

  async addTree(name: string, ...contents: string[]): Promise<void> {
    for (const content of contents) {
      const [trees, root] = [await this.client.namedTrees(), await uploadTree(this.client, { a: content })];
      const { version } = await trees.set(name, root);
      this.watch(`${name}: ${content}`, async () => {
        const found = await trees
          .find(`${name}@${version}`)
          .catch((error) => void expect(errorCode(error)).toBe('not_found'));
        return found !== undefined && hashHex(found.tree) === root;
      });
    }
  }

  async addKeys(...paths: string[]): Promise<void> {
    for (const path of paths) {
      // A valid action result.
      expect(await this.teams.root.status(`PUT ${path}`, '\x2a\x02ok')).toBeLessThan(300);
      this.watchPath(path, path);
    }
  }

  /** An admin `bob` with a token, which has signed a link and created a token for another account. */
  async addBob(): Promise<void> {
    const accounts = await this.client.accounts();
    await accounts.addAccount({ name: 'bob', roles: ['admin'] });
    const bob = this.teams.as((await accounts.createToken({ account: 'bob', label: 'deploy' })).token);
    const other = this.teams.as((await accounts.createToken({ account: 'bob', label: 'other' })).token);
    const child = this.teams.as((await (await bob.client.accounts()).createToken({ account: 'root' })).token);
    const { file_id } = await (await bob.client.files()).upload('of-bob', 'content');
    const link = await (await bob.client.access()).createLink({ file: file_id });
    this.watchPath('file', '/files/of-bob');
    this.watchPath('token', '/files/of-bob', bob);
    this.watchPath('other token', '/files/of-bob', other);
    this.watchPath('token of another account', '/files/of-bob', child);
    this.watchPath('link', new URL(link.url).pathname, this.teams.as(undefined));
  }
}

interface Case {
  readonly name: string;
  /** The calls in `src/web` that the case covers, as `FILE FUNCTION`. */
  readonly calls: readonly string[];
  /** Returns the route of the view. */
  prepare(store: Store): Promise<string>;
  ask(page: Page, store: Store): Promise<unknown>;
  /** The label of the button that confirms. */
  readonly action: string;
  /** Runs while the question is open. */
  meanwhile?(store: Store): Promise<unknown>;
  /** The question that must follow the first one. */
  readonly asksAgain?: string;
  /** Resolves when the page has finished. */
  done(page: Page, store: Store): Promise<unknown>;
  readonly says: readonly string[];
  readonly gone: readonly string[];
}

const button = (within: Page | Locator, name: string) => within.getByRole('button', { name, exact: true });
const press = (name: string) => (page: Page) => button(page, name).click();
const shows = (text: string) => (page: Page) => page.getByText(text).waitFor();
const loses = (name: string) => (page: Page) => button(page, name).waitFor({ state: 'detached' });
const opens = (name: string) => (page: Page) => page.getByRole('heading', { name, exact: true, level: 1 }).waitFor();
const losesSomething = async (_: Page, store: Store) => expect.poll(() => store.gone()).not.toEqual([]);
const result = (instance: string, digit: string) => `/${instance}/ac/${digit.repeat(64)}`;
const question = (page: Page) => page.locator('dialog[aria-labelledby=confirmation][open]');

/** Opens the dialog that asks for a name, unless a canceled question has left it open. */
async function submitName(page: Page, action: string, name: string): Promise<void> {
  const dialog = page.getByRole('dialog', { name: action });
  if (!(await dialog.isVisible())) await button(page, action).click();
  await dialog.getByRole('textbox').fill(name);
  await button(dialog, action).click();
}

const deleteFile = {
  calls: ['files/file-view.tsx confirmAction', 'files/delete-unless-newer.ts delete'],
  async prepare(store: Store) {
    await store.addFiles('a', 'a', 'a', 'b');
    return `file/${(await store.files.info('a')).file_id}/1`;
  },
  ask: press('Delete'),
  action: 'Delete',
  done: opens('Files'),
  says: ['Delete a?', 'All 3 versions will be deleted'],
};

const deleteTree = {
  calls: ['trees/delete-tree.tsx confirmAction', 'trees/delete-tree.tsx delete'],
  async prepare(store: Store) {
    await store.addTree('site', 'one', 'two', 'three');
    await store.addTree('site2', 'one');
    return 'tree/site/1';
  },
  ask: press('Delete tree'),
  action: 'Delete',
  says: ['Delete site?', 'All 3 versions of this tree will be deleted'],
  gone: ['site: one', 'site: three', 'site: two'],
};

const cases: readonly Case[] = [
  {
    ...deleteFile,
    name: 'deleting a file that gets a version',
    meanwhile: (store) => store.addFiles('a'),
    asksAgain: 'nothing was deleted. All 4 versions will be deleted',
    gone: ['a@1', 'a@2', 'a@3', 'a@4'],
  },
  {
    ...deleteFile,
    name: 'deleting a file that is renamed',
    meanwhile: (store) => store.files.rename('a', 'kept'),
    done: shows('It may have been deleted'),
    gone: [],
  },
  {
    name: 'deleting a folder that gets a file and a version',
    calls: ['files/delete-entries.tsx confirmAction'],
    prepare: (store) => store.addFiles('d/a', 'd/a', 'd/inner/b', 'd/edited', 'd2/a').then(() => 'files/d%2F'),
    ask: press('Delete folder'),
    action: 'Delete',
    meanwhile: (store) => store.addFiles('d/new', 'd/edited'),
    done: shows('1 file was not deleted'),
    says: ['Delete d?', '3 files will be deleted, including all versions'],
    gone: ['d/a@1', 'd/a@2', 'd/inner/b@1'],
  },
  {
    name: 'deleting a selection from an outdated list',
    calls: [],
    prepare: (store) => store.addFiles('a', 'moved', 'd/b', 'd/c', 'other').then(() => 'files'),
    async ask(page, store) {
      for (const name of ['a', 'moved', 'd']) await page.getByLabel(`Select ${name}`, { exact: true }).check();
      if ((await store.files.find('moved')) !== undefined) {
        await store.files.rename('moved', 'elsewhere');
        await store.addFiles('a');
      }
      await button(page, 'Delete').click();
    },
    action: 'Delete',
    done: (page) => page.getByRole('link', { name: 'elsewhere' }).waitFor(),
    says: ['3 files will be deleted, including all versions'],
    gone: ['a@1', 'a@2', 'd/b@1', 'd/c@1'],
  },
  { ...deleteTree, name: 'deleting a tree from its first version', done: opens('Trees') },
  {
    ...deleteTree,
    name: 'deleting a tree that gets a version',
    meanwhile: (store) => store.addTree('site', 'four'),
    done: shows('site still has 1 version'),
  },
  {
    ...deleteTree,
    name: 'deleting a tree that is replaced',
    async meanwhile(store) {
      await (await store.client.namedTrees()).delete('site');
      await store.addTree('site', 'new');
    },
    done: shows('site still has 1 version'),
  },
  {
    name: 'clearing a namespace that has other rows',
    calls: ['cache/namespace-list.tsx confirmAction', 'cache/namespace-list.tsx clearNamespace'],
    async prepare(store) {
      await (await store.client.access()).setNamespace({ namespace: 'web/pr', quotaBytes: 2 ** 20 });
      await store.addKeys('/cache/web/a', '/cache/web/rewritten', '/cache/web/pr/a', '/cache/web2/a');
      await store.addKeys(result('web/main', '1'), result('web/main', '2'), result('mobile', '1'));
      return 'cache';
    },
    async ask(page) {
      await page.getByLabel('Split http namespaces').check();
      await button(page, 'Clear http/web/pr').waitFor();
      await button(page, 'Clear http/web').click();
    },
    action: 'Clear',
    meanwhile: (store) => store.addKeys('/cache/web/new', '/cache/web/rewritten', result('web/main', '3')),
    done: shows('Cleared http/web: 4 keys deleted.'),
    says: ['5 keys will be deleted', 'includes 2 keys of bazel/web/main and 1 key of http/web/pr.'],
    gone: ['/cache/web/a', '/cache/web/pr/a', result('web/main', '1'), result('web/main', '2')],
  },
  {
    name: 'deleting a blob',
    calls: ['blobs/blob-view.tsx confirmAction', 'blobs/blob-view.tsx delete'],
    async prepare(store) {
      const [{ digest: blob }, { digest: other }] = [await store.client.put('blob'), await store.client.put('other')];
      store.watch('blob', async () => (await store.client.stat([blob.hash]))[0] !== undefined);
      store.watch('other', async () => (await store.client.stat([other.hash]))[0] !== undefined);
      return `blob/${formatHash(blob.hash)}`;
    },
    ask: press('Delete'),
    action: 'Delete',
    done: opens('Blobs'),
    says: ['Delete this blob?'],
    gone: ['blob'],
  },
  {
    name: 'removing a pin whose name gets another',
    calls: ['store/pins.tsx confirmAction', 'store/pins.tsx unpin'],
    prepare: (store) => addPin(store, 'first').then(() => 'store'),
    ask: press('Remove'),
    action: 'Remove',
    meanwhile: (store) => addPin(store, 'second'),
    done: losesSomething,
    says: ['Remove the pin release?', 'may then be deleted'],
    gone: ['pin of first'],
  },
  {
    name: 'adding the versions of a tree under a keep rule',
    calls: ['trees/tree-view.tsx confirmAction', 'trees/tree-view.tsx openTree'],
    async prepare(store) {
      await (await store.client.access()).setNamespace({ namespace: 'd', keep: { last: 1 } });
      await store.addFiles('d/a', 'd/b');
      await store.addTree('site', 'one');
      return 'tree/site';
    },
    ask: (page) => submitName(page, 'Open as files', 'd'),
    action: 'Add versions',
    done: losesSomething,
    says: ['except those that a keep rule then removes permanently'],
    gone: ['d/a@1'],
  },
  {
    name: 'merging two folders',
    calls: ['files/rename.tsx confirmAction', 'files/rename.tsx moveFolder'],
    prepare: (store) => store.addFiles('from/a', 'from/a', 'into/b').then(() => 'files'),
    async ask(page) {
      if (!(await page.getByRole('dialog').isVisible())) await page.getByLabel('Select from').check();
      await submitName(page, 'Rename', 'into');
    },
    action: 'Merge',
    done: shows('from is now into.'),
    says: ['Merge from/ into into/?', 'Nothing is overwritten'],
    gone: [],
  },
  {
    name: 'revoking a token',
    calls: ['accounts/tokens.tsx confirmAction', 'accounts/tokens.tsx revokeToken'],
    prepare: (store) => store.addBob().then(() => 'accounts'),
    async ask(page) {
      await button(page, 'bob').click();
      await button(page, 'Revoke deploy').click();
    },
    action: 'Revoke',
    done: loses('Revoke deploy'),
    says: ['Revoke the token deploy?', 'tokens that depend on it end too, also those of other accounts', 'links'],
    gone: ['link', 'token', 'token of another account'],
  },
  {
    name: 'removing an account',
    calls: ['accounts/account-list.tsx confirmAction', 'accounts/account-list.tsx removeAccount'],
    prepare: (store) => store.addBob().then(() => 'accounts'),
    ask: press('Remove bob'),
    action: 'Remove',
    done: loses('Remove bob'),
    says: ['Remove the account bob?', 'All its logins, tokens and links end', 'tokens of other accounts', 'files stay'],
    gone: ['link', 'other token', 'token', 'token of another account'],
  },
  {
    name: 'changing a role with the keyboard',
    calls: ['accounts/account-list.tsx confirmAction', 'accounts/account-list.tsx setRoles'],
    async prepare(store) {
      const guest = await store.teams.add('guest', ['writer']);
      store.watch(
        'writer',
        async () => `${(await (await guest.client.accounts()).self()).account?.roles}` === 'writer',
      );
      return 'accounts';
    },
    async ask(page) {
      const role = page.getByLabel('Role: guest');
      await expect.poll(() => role.inputValue()).toBe('writer');
      await role.press('ArrowDown');
    },
    action: 'Change role',
    done: losesSomething,
    says: ['Change the role of guest to admin?', 'manage the server and all accounts'],
    gone: ['writer'],
  },
  {
    name: 'entering maintenance',
    calls: ['cluster/node-card.tsx confirmAction', 'cluster/node-card.tsx order'],
    async prepare(store) {
      await store.addFiles('read');
      const succeeds = (line: string, body?: string | object) => async () =>
        (await store.teams.root.status(line, body)) < 300;
      const { file_id } = await store.files.upload('restored', 'content');
      store.watch('uploads', succeeds('PUT /files/uploaded', 'content'));
      store.watch('uploads of build tools', succeeds('PUT /cache/web/a', 'content'));
      store.watch('restores', succeeds(`POST /api/v1/files/${file_id}/versions/1/restore`));
      store.watch('deletes', succeeds('POST /cairn.v1.BlobService/Delete', {}));
      return 'cluster';
    },
    ask: (page) => page.getByRole('button', { name: 'Enter maintenance' }).click(),
    action: 'Enter maintenance',
    done: shows('Exit maintenance'),
    says: ['refuse all uploads, including those of build tools', 'restore files', 'Reads and deletes continue'],
    gone: ['restores', 'uploads', 'uploads of build tools'],
  },
];

async function addPin(store: Store, content: string): Promise<void> {
  const retention = await store.client.retention();
  const { hash } = (await store.client.put(content)).digest;
  await retention.pin('release', hash);
  store.watch(`pin of ${content}`, async () => {
    for await (const pin of retention.pins()) if (formatHash(pin.hash) === formatHash(hash)) return true;
    return false;
  });
}

describeWith('the questions of the web UI', 'chromium', browserPath, (path) => {
  let browser: Browser;
  beforeAll(async () => {
    browser = await startBrowser(path);
  });
  afterAll(() => browser.close());

  it.each(cases)('state the effect of $name', async (each) => {
    const teams = await startTeams(await testDirectory(), { workers: 0 });
    onTestFinished(() => teams.close());
    const store = new Store(teams, await teams.root.client.files());
    const route = await each.prepare(store);
    const login = { name: 'cairn.login', value: JSON.stringify({ token: teams.root.token, id: '' }) };
    const storageState = { cookies: [], origins: [{ origin: teams.url, localStorage: [login] }] };
    const { page, complaints } = await openPage(browser, `${teams.url}/#/${route}`, { storageState });
    onTestFinished(() => page.context().close());

    await each.ask(page, store);
    await button(question(page), 'Cancel').click();
    await each.ask(page, store);
    const words = await question(page).innerText();
    for (const phrase of each.says) expect(words).toContain(phrase);
    expect(await store.gone()).toEqual([]);

    await each.meanwhile?.(store);
    await button(question(page), each.action).click();
    if (each.asksAgain !== undefined) {
      await question(page).getByText(each.asksAgain).waitFor();
      expect(await store.gone()).toEqual([]);
      await button(question(page), each.action).click();
    }
    await each.done(page, store);
    expect(await store.gone()).toEqual(each.gone);
    expect(complaints).toEqual([]);
  });
});

/** The methods of the clients that only read or add. */
const harmlessMethods =
  `access accounts addAccount append bytes cacheKeyTime cacheKeys close cluster createLink createToken damaged
  digest explain explainCacheKey files find folder get getFile info list listPages namedTrees namespaces nodes pins read retention
  scrub self set slice split stat state time tokens tree usage versions write`.split(/\s+/);

/** The other calls, with the reason why each needs no question. */
const unaskedCalls = {
  'accounts/password-form.tsx setPassword': 'the form states what ends',
  'browser/selection.tsx delete': 'of a Set',
  'content/content-url.ts HEAD': 'reads',
  'content/content-url.ts post': 'starts a download',
  'content/content-url.ts remove': 'of an element',
  'docs/docs-view.tsx replace': 'of a string',
  'files/file-folder.ts delete': 'of a Set',
  'files/file-versions.tsx restore': 'adds a version, and a notice states what a keep rule will remove a day later',
  'files/folder-view.tsx snapshot': 'adds a version, and its dialog mentions keep rules',
  'files/named-view.tsx replace': 'of the location',
  'files/rename.tsx rename': 'overwrites nothing, and a notice states what a keep rule will remove a day later',
  'state/remembered.ts delete': 'of a Map',
  'state/session.ts revokeToken': 'logs out',
  'uploads/upload-worker.ts storeFiles': 'adds versions',
};

async function sourcesIn(folder: string, pattern: RegExp): Promise<[file: string, text: string][]> {
  const root = join(projectRoot, folder);
  const files = (await readdir(root, { recursive: true })).filter((file) => pattern.test(file));
  return Promise.all(files.map(async (file) => [file, await readFile(join(root, file), 'utf8')]));
}

// A new control calls a method of a client, asks a question or sends a request of its own. Each of these fails here.
it('has a case for each call of the web UI that can destroy something', async () => {
  const declared = (await sourcesIn('src/client', /(-client|file-catalog)\.ts$/)).flatMap(([, text]) => [
    ...text.matchAll(/^ {2}(?:override |async |abstract )*\*?(\w+)[(<]/gm),
  ]);
  const methods = new Set(declared.map(([, name]) => name).filter((name) => !harmlessMethods.includes(name!)));
  const ofStrings = /\.replace\(\s*[/']/g;
  const calls = (await sourcesIn('src/web', /\.tsx?$/)).flatMap(([file, text]) =>
    [
      ...text
        .replace(ofStrings, '')
        .matchAll(/\.(\w+)\(|(?<!function )\b(confirmAction|storeFiles)\(|\bmethod: ['"`](\w+)/g),
    ]
      .filter(([, method]) => method === undefined || methods.has(method))
      .map(([, method, other, verb]) => `${file} ${method ?? other ?? verb}`),
  );
  const covered = [...new Set(cases.map(({ calls }) => calls))].flat();
  expect(calls.sort()).toEqual([...covered, ...Object.keys(unaskedCalls)].sort());
});
