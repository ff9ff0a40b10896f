import { describe, expect, it } from 'vitest';
import { assert, CairnError, errorCode } from '../../src/base/errors.js';

describe('CairnError', () => {
  it('carries its code, message and cause', () => {
    const cause = new Error('beneath');
    const error = new CairnError('no_space', 'the disk is full', { cause });
    expect(error).toBeInstanceOf(Error);
    expect(error).toMatchObject({ name: 'CairnError', code: 'no_space', message: 'the disk is full', cause });
    expect(new CairnError('storage', 'x')).not.toHaveProperty('cause');
  });

  it('carries its subject, if it has one', () => {
    const subject = { kind: 'file', id: 'f_1' } as const;
    expect(new CairnError('not_found', 'x', { subject }).subject).toBe(subject);
    expect(new CairnError('not_found', 'x').subject).toBeUndefined();
  });
});

describe('errorCode', () => {
  it('returns the code of a CairnError', () => {
    expect(errorCode(new CairnError('overloaded', ''))).toBe('overloaded');
  });
  it.each([
    { name: 'a plain error', thrown: new Error('x') },
    { name: "the system's error", thrown: Object.assign(new Error('x'), { code: 'ENOSPC' }) },
    { name: 'a lookalike object', thrown: { name: 'CairnError', code: 'not_found' } },
    { name: 'a string', thrown: 'not_found' },
    { name: 'nothing', thrown: undefined },
    { name: 'null', thrown: null },
  ])('is internal for $name', ({ thrown }) => {
    expect(errorCode(thrown)).toBe('internal');
  });
});

describe('assert', () => {
  it('does nothing if the condition holds', () => {
    expect(() => assert(true, 'holds')).not.toThrow();
  });
  it('throws a plain Error', () => {
    expect(() => assert(false, 'does not hold')).toThrow(/does not hold/);
    try {
      assert(false, '');
    } catch (error) {
      expect(error).not.toBeInstanceOf(CairnError);
    }
  });
});
