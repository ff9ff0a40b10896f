// The login form, shown if the server has accounts.

import { useState } from 'preact/hooks';
import { CairnError } from '../../client/browser.js';
import { Failure } from '../components/failure.js';
import { submitted } from '../components/form.js';
import { useTexts } from '../state/preferences.js';
import { logIn } from '../state/session.js';

export function LoginView({ hasEnded }: { readonly hasEnded: boolean }) {
  const texts = useTexts();
  const [error, setError] = useState<CairnError>();
  const [isBusy, setBusy] = useState(false);
  const submit = async (event: Event) => {
    const fields = submitted(event);
    setBusy(true);
    setError(undefined);
    try {
      await logIn(fields.get('name') ?? '', fields.get('password') ?? '');
    } catch (failure) {
      setError(failure instanceof CairnError ? failure : new CairnError('internal', String(failure)));
      setBusy(false);
    }
  };
  const isWrong = error?.code === 'unauthenticated';
  return (
    <main class="alone">
      <form class="card login" onSubmit={submit}>
        <h1>Cairn</h1>
        {hasEnded && error === undefined && <p>{texts.login.ended}</p>}
        <label>
          {texts.login.name}
          <input name="name" autocomplete="username" autocapitalize="none" spellcheck={false} required />
        </label>
        <label>
          {texts.login.password}
          <input name="password" type="password" autocomplete="current-password" required />
        </label>
        {isWrong && (
          <p class="failure" role="alert">
            {texts.login.wrong}
          </p>
        )}
        {error && !isWrong && <Failure error={error} />}
        <button type="submit" class="primary" disabled={isBusy}>
          {texts.login.submit}
        </button>
      </form>
    </main>
  );
}
