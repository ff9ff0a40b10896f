// A simulator tolerates failed calls and tasks, because it causes them. A failed assertion must not pass for one of those.

import { beforeEach } from 'vitest';
import { assertionListeners } from '../../../src/base/errors.js';

/** Fails each test of the file during which an assertion fails, even if some code catches the error. */
export function watchAssertions(): void {
  beforeEach(({ onTestFinished }) => {
    let first: Error | undefined;
    const listener = (error: Error) => {
      first ??= error;
    };
    assertionListeners.add(listener);
    onTestFinished(() => {
      assertionListeners.delete(listener);
      if (first !== undefined) throw first;
    });
  });
}
