// Drives Debian's Firefox and WebKitGTK by W3C WebDriver. Playwright drives only its own builds of them.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../network/free-ports.js';
import { reachable } from '../network/reachable.js';
import { endGroup } from './browser.js';

export const drivers = { firefox: 'geckodriver', webkit: 'WebKitWebDriver' } as const;
export type Engine = keyof typeof drivers;

const waitMilliseconds = 120_000;
const elementKey = 'element-6066-11e4-a52e-4f735466cecf';

/** geckodriver's own preferences turn off updates, health reports and safe browsing. */
const quietFirefox = {
  'app.normandy.enabled': false,
  'datareporting.usage.uploadEnabled': false,
  'dom.push.connection.enabled': false,
  'network.captive-portal-service.enabled': false,
  'network.connectivity-service.enabled': false,
  'network.dns.forceResolve': '127.0.0.1',
  'network.proxy.allow_bypass': false,
  'network.proxy.failover_direct': false,
  'toolkit.telemetry.enabled': false,
};

/** Each XPath waits until its element exists. */
export class DrivenBrowser {
  #url = '';
  readonly #children: ChildProcess[] = [];
  readonly #kill = () => {
    for (const { pid } of this.#children) endGroup(pid);
  };

  /** Downloads are saved in `home`. */
  private constructor(readonly home: string) {}

  static async open(engine: Engine): Promise<DrivenBrowser> {
    const browser = new DrivenBrowser(await mkdtemp(join(tmpdir(), `cairn-${engine}-`)));
    process.once('exit', browser.#kill);
    try {
      await browser.#startSession(engine);
      return browser;
    } catch (error) {
      await browser.close();
      throw error;
    }
  }

  async #startSession(engine: Engine): Promise<void> {
    const [port, secondPort, closedPort] = await freePorts(3);
    const driver =
      engine === 'firefox'
        ? this.#spawn(drivers.firefox, [`--port=${port}`, `--websocket-port=${secondPort}`], { MOZ_HEADLESS: '1' })
        : this.#spawn(drivers.webkit, [`--port=${port}`], { DISPLAY: await this.#startDisplay() });
    driver.stdout!.resume();
    await reachable(port!, driver);
    const nowhere = `127.0.0.1:${closedPort}`;
    const prefs = { 'browser.download.folderList': 2, 'browser.download.dir': this.home, ...quietFirefox };
    // No request leaves the machine.
    const noProxy = ['localhost', '127.0.0.1'];
    const proxy = { proxyType: 'manual', httpProxy: nowhere, sslProxy: nowhere, noProxy };
    // WebKitGTK sometimes crashes while it copies the capability's `noProxy`, so it gets the same settings as flags.
    const args = ['--automation', `--proxy=http://${nowhere}`, ...noProxy.map((host) => `--ignore-host=${host}`)];
    const alwaysMatch = {
      acceptInsecureCerts: true,
      timeouts: { implicit: waitMilliseconds, script: waitMilliseconds, pageLoad: waitMilliseconds },
      ...(engine === 'firefox' ? { proxy, 'moz:firefoxOptions': { prefs } } : { 'webkitgtk:browserOptions': { args } }),
    };
    this.#url = `http://127.0.0.1:${port}`;
    const { sessionId } = await this.#post<{ sessionId: string }>('session', { capabilities: { alwaysMatch } });
    this.#url += `/session/${sessionId}`;
  }

  async #startDisplay(): Promise<string> {
    const display = this.#spawn('Xvfb', ['-displayfd', '1', '-nolisten', 'tcp', '-screen', '0', '1280x1024x24']);
    const [number] = await once(display.stdout!, 'data');
    return `:${Number(number)}`;
  }

  /** With the locale of a bare container, WebKit reports a language that is not valid. */
  #spawn(program: string, args: readonly string[], more: NodeJS.ProcessEnv = {}): ChildProcess {
    const env = { PATH: process.env.PATH, HOME: this.home, TMPDIR: this.home, LANG: 'C.UTF-8', ...more };
    const child = spawn(program, args, { env, detached: true, stdio: ['ignore', 'pipe', 'ignore'] });
    this.#children.push(child);
    return child;
  }

  async #post<Value>(command: string, parameters: object): Promise<Value> {
    const body = JSON.stringify(parameters);
    const headers = { 'content-type': 'application/json' };
    const response = await fetch(`${this.#url}/${command}`, { method: 'POST', headers, body });
    const { value } = (await response.json()) as { value: Value };
    if (!response.ok) throw new Error(`${command} ${body}: ${JSON.stringify(value)}`);
    return value;
  }

  async visit(url: string): Promise<void> {
    await this.#post('url', { url });
  }

  /** Resolves with the element's id. */
  async find(xpath: string): Promise<string> {
    return (await this.#post<Record<typeof elementKey, string>>('element', { using: 'xpath', value: xpath }))[
      elementKey
    ];
  }

  async click(xpath: string): Promise<void> {
    await this.#post(`element/${await this.find(xpath)}/click`, {});
  }

  /** A file input takes paths, one in each line. */
  async fill(xpath: string, text: string): Promise<void> {
    await this.#post(`element/${await this.find(xpath)}/value`, { text });
  }

  /** Resolves with the awaited value of an expression, or with the text of its error. */
  evaluate(expression: string): Promise<unknown> {
    const script = `Promise.resolve().then(() => ${expression}).catch(String).then(arguments[0])`;
    return this.#post('execute/async', { script, args: [] });
  }

  async close(): Promise<void> {
    // The driver may have failed, or the page may hang.
    await fetch(this.#url, { method: 'DELETE', signal: AbortSignal.timeout(20_000) }).catch(() => {});
    this.#kill();
    process.off('exit', this.#kill);
    await rm(this.home, { recursive: true, force: true, maxRetries: 5 });
  }
}
