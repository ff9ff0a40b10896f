import { EventEmitter } from 'node:events';
import { Writable } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { protocolLimits } from '../../../src/base/limits/protocol.js';
import {
  readAccountName,
  readNewPassword,
  readOwnPassword,
  readSecret,
  type SecretTerminal,
} from '../../../src/cli/terminal/secret-input.js';

// On such a terminal, readline edits nothing by itself.
beforeEach(() => void vi.stubEnv('TERM', 'dumb'));
afterEach(() => void vi.unstubAllEnvs());

const outputTo = (write: (text: string) => unknown) =>
  new Writable({
    write(bytes, _encoding, done) {
      write(`${bytes}`);
      done();
    },
  });

class FakeInput extends EventEmitter {
  raw: boolean[] = [];
  constructor(readonly isTTY: boolean) {
    super();
  }
  setRawMode(raw: boolean): void {
    this.raw.push(raw);
  }
  resume(): void {}
  pause(): void {}
}

function setUp(isTTY: boolean) {
  const input = new FakeInput(isTTY);
  const shown: string[] = [];
  let interrupted = false;
  const terminal: SecretTerminal = {
    input: input as unknown as SecretTerminal['input'],
    output: outputTo((text) => shown.push(text)),
    interrupt: () => {
      interrupted = true;
    },
  };
  const type = (text: string) => input.emit('data', Buffer.from(text));
  return { input, terminal, shown, type, wasInterrupted: () => interrupted };
}

describe('readSecret', () => {
  it.each([
    ['secret\r', 'secret'],
    ['secret\n', 'secret'],
    ['secrex\u007ft\r', 'secret'],
    ['\u007fs\bx\r', 'x'],
    ['pässwörd 🔑\r', 'pässwörd 🔑'],
    ['🔑\u007fx\r', 'x'],
    ['wrong\u0015secret\r', 'secret'],
    ['secrt\u001b[De\r', 'secret'],
  ])('reads %j from a terminal without echo', async (typed, want) => {
    const { terminal, type, shown, input } = setUp(true);
    const read = readSecret('Password: ', terminal);
    for (const byte of Buffer.from(typed)) input.emit('data', Buffer.of(byte));
    type('more');
    expect(await read).toBe(want);
    expect(shown).toEqual(['Password: ', '\n']);
    expect(input.raw).toEqual([true, false]);
    expect(input.listenerCount('keypress')).toBe(0);
  });

  it('disables echo before the prompt', async () => {
    const { terminal, type, input } = setUp(true);
    let rawWhenAsked: boolean | undefined;
    const write = () => {
      rawWhenAsked ??= input.raw.at(-1) ?? false;
    };
    const read = readSecret('Password: ', { ...terminal, output: outputTo(write) });
    type('secret\r');
    await read;
    expect(rawWhenAsked).toBe(true);
  });

  it('echoes an account name', async () => {
    const { terminal, type, shown } = setUp(true);
    const read = readAccountName(terminal);
    type('\u007frooz\u007ft\r');
    expect(await read).toBe('root');
    expect(shown.join('')).toMatch(/Account: .*rooz.*t\r\n$/);
  });

  it('accepts input that ends without a newline', async () => {
    const { terminal, type, input } = setUp(true);
    const read = readSecret('Password: ', terminal);
    type('secret');
    input.emit('end');
    expect(await read).toBe('secret');
  });

  it('can be interrupted', () => {
    const { terminal, type, wasInterrupted } = setUp(true);
    void readSecret('Password: ', terminal);
    type('sec\u0003');
    expect(wasInterrupted()).toBe(true);
  });

  it('rejects a long line', async () => {
    const { terminal, type } = setUp(false);
    const read = readSecret('Password: ', terminal);
    type(`${'x'.repeat(protocolLimits.passwordCharactersMax + 1)}\r`);
    await expect(read).rejects.toMatchObject({ code: 'invalid_argument' });
  });
});

it('requires a new password to be typed twice on a terminal', async () => {
  for (const [second, want] of [
    ['secret', 'secret'],
    ['other', undefined],
  ]) {
    const { terminal, type, shown } = setUp(true);
    const read = readNewPassword('ann', terminal);
    type('secret\r');
    await new Promise((resolve) => setImmediate(resolve));
    type(`${second}\r`);
    if (want === undefined) await expect(read).rejects.toMatchObject({ code: 'invalid_argument' });
    else expect(await read).toBe(want);
    expect(shown.join('')).not.toContain('secret');
  }
});

describe('a new password without a terminal', () => {
  const read = (bytes: Uint8Array) => {
    const { terminal, shown } = setUp(false);
    async function* pieces() {
      yield bytes;
    }
    return readNewPassword('ann', terminal, { name: 'standard input', bytes: pieces() }).finally(() =>
      expect(shown).toEqual([]),
    );
  };

  it.each([
    { given: 'a\u007fb \nmore\n', want: 'a\u007fb ' },
    { given: 'secret', want: 'secret' },
    { given: '\ufeffZürich\r\n', want: 'Zürich' },
    { given: Buffer.from('\ufeffZürich\r\n', 'utf16le'), want: 'Zürich' },
    { given: '\nsecret', want: '' },
    { given: '', want: '' },
  ])('is the first line of $given', async ({ given, want }) => {
    expect(await read(Buffer.from(given))).toBe(want);
  });

  it('is not quoted by an error', async () => {
    await expect(read(Buffer.from('Zürich', 'latin1'))).rejects.toThrow(/is not UTF-8: save it as UTF-8$/);
  });

  it('is rejected if it is not valid text, or too long', async () => {
    for (const bytes of [
      Buffer.from('Zürich', 'latin1'),
      Buffer.alloc(protocolLimits.passwordCharactersMax + 1, 'x'),
    ]) {
      await expect(read(bytes)).rejects.toMatchObject({ code: 'invalid_argument' });
    }
  });
});

it('rejects a new password that is not UTF-8', async () => {
  const { terminal, input } = setUp(true);
  const read = readNewPassword('ann', terminal);
  input.emit('data', Buffer.from('Zürich\r', 'latin1'));
  await expect(read).rejects.toMatchObject({ code: 'invalid_argument' });
});

it('reads the password of the caller only from the environment if there is no terminal', async () => {
  await expect(readOwnPassword('ann', setUp(false).terminal)).rejects.toMatchObject({ code: 'invalid_argument' });
});
