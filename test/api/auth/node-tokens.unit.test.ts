import { beforeEach, describe, expect, it } from 'vitest';
import { NodeAuthorizer, NodeToken, nodeTokenSeconds } from '../../../src/api/auth/node-tokens.js';
import { SignedTokens } from '../../../src/api/auth/signed-tokens.js';
import { HeldClock } from '../../support/access/accounts.js';

const refused = { code: 'unauthenticated' };

let clock: HeldClock;
let keyGeneration: number;
let verified: number;
let token: NodeToken;
let authorizer: NodeAuthorizer;

beforeEach(() => {
  clock = new HeldClock();
  keyGeneration = 0;
  verified = 0;
  const keys = async () => ({ current: new Uint8Array(32).fill(keyGeneration), earlier: [] });
  const signed = new SignedTokens({ keys, clock });
  const turns = { keyGeneration: () => keyGeneration, clock };
  token = new NodeToken({ ...turns, signed, nodeId: 'node-2' });
  authorizer = new NodeAuthorizer({
    ...turns,
    verify(text) {
      verified++;
      return signed.verify(text, ['node']);
    },
  });
});

describe('node tokens', () => {
  it('are verified once, and identify the node', async () => {
    const text = await token.text();
    expect(await authorizer.admit(text)).toMatchObject({ name: 'node-2', roles: ['node'] });
    expect(authorizer.admit(text)).toMatchObject({ name: 'node-2' });
    expect(verified).toBe(1);
  });

  it('are renewed before they expire', async () => {
    const first = await token.text();
    await authorizer.admit(first);
    clock.pass(nodeTokenSeconds * 500 - 1);
    expect(await token.text()).toBe(first);
    clock.pass(1);
    const second = await token.text();
    expect(second).not.toBe(first);
    clock.pass(nodeTokenSeconds * 500);
    await expect(authorizer.admit(first)).rejects.toMatchObject(refused);
    await authorizer.admit(second);
  });

  it('become invalid on key rotation, and are signed again', async () => {
    const first = await token.text();
    await authorizer.admit(first);
    keyGeneration++;
    await expect(authorizer.admit(first)).rejects.toMatchObject(refused);
    await authorizer.admit(await token.text());
  });

  it('are signed again after a failure', async () => {
    let fails = true;
    const signed = { sign: async () => (fails ? Promise.reject(new Error('no metadata')) : 'good') };
    const tried = new NodeToken({ signed, clock, nodeId: 'node-2', keyGeneration: () => 0 });
    await expect(tried.text()).rejects.toThrow('no metadata');
    fails = false;
    expect(await tried.text()).toBe('good');
  });

  it('are required', () => {
    expect(() => authorizer.admit(null)).toThrowError(expect.objectContaining(refused));
  });
});
