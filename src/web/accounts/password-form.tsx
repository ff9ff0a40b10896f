// The form that changes the user's own password. The change revokes this login too, so the form logs in again.

import { useState } from 'preact/hooks';
import { errorCode } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { CairnError } from '../../client/browser.js';
import { Failure } from '../components/failure.js';
import { submitted } from '../components/form.js';
import { toFailure } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { logIn, useSession } from '../state/session.js';

type Outcome = 'busy' | 'passwordChanged' | 'logInAgain' | 'mismatch' | 'wrongPassword' | CairnError;

const isChanged = (outcome: Outcome | undefined) => outcome === 'passwordChanged' || outcome === 'logInAgain';

export function PasswordForm({ account }: { readonly account: string }) {
  const { accounts: texts } = useTexts();
  const { blobs } = useSession();
  const [outcome, setOutcome] = useState<Outcome>();
  const change = async (fields: ReadonlyMap<string, string>): Promise<Outcome> => {
    const password = fields.get('new')!;
    if (password !== fields.get('repeated')) return 'mismatch';
    const accounts = await blobs.accounts();
    try {
      await accounts.setPassword(undefined, password, fields.get('current'));
    } catch (error) {
      if (errorCode(error) !== 'unauthenticated') throw error;
      // An expired login gives the same code, and then this call fails too.
      await accounts.self();
      return 'wrongPassword';
    }
    return logIn(account, password).then(
      () => 'passwordChanged',
      () => 'logInAgain',
    );
  };
  const submit = async (event: Event) => {
    const form = event.currentTarget as HTMLFormElement;
    const fields = submitted(event);
    if (outcome === 'busy') return;
    setOutcome('busy');
    const result = await change(fields).catch(toFailure);
    if (isChanged(result)) form.reset();
    setOutcome(result);
  };
  return (
    <section>
      <h2>{texts.ownPassword}</h2>
      <p class="caption">{texts.passwordEffect}</p>
      <form class="tools" onSubmit={submit}>
        {/* For password managers. */}
        <input name="username" autocomplete="username" value={account} readOnly hidden />
        <label>
          {texts.currentPassword}
          <input name="current" type="password" autocomplete="current-password" required />
        </label>
        <label>
          {texts.newPassword}
          <input
            name="new"
            type="password"
            autocomplete="new-password"
            placeholder={texts.passwordAdvice}
            minLength={protocolLimits.passwordCharactersMin}
            required
          />
        </label>
        <label>
          {texts.repeatPassword}
          <input name="repeated" type="password" autocomplete="new-password" required />
        </label>
        <button type="submit">{texts.changePassword}</button>
      </form>
      <p role="status">{isChanged(outcome) && texts[outcome]}</p>
      {(outcome === 'mismatch' || outcome === 'wrongPassword') && (
        <p class="failure" role="alert">
          {texts[outcome]}
        </p>
      )}
      {typeof outcome === 'object' && <Failure error={outcome} />}
    </section>
  );
}
