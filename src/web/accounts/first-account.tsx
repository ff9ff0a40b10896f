// Shown while the server has no accounts: a warning, and the form that creates the first admin.

import { useTexts } from '../state/preferences.js';
import { logIn, useSession } from '../state/session.js';
import { NewAccountForm } from './new-account-form.js';

export function FirstAccount() {
  const texts = useTexts();
  const { blobs } = useSession();
  return (
    <>
      <p>
        <strong>{texts.sentence(texts.accounts.open)}</strong>
        {texts.accounts.openAdvice}
      </p>
      <NewAccountForm
        action={texts.accounts.first}
        onSubmit={async ({ name, password }) => {
          await (await blobs.accounts()).addAccount({ name, password, roles: ['admin'] });
          await logIn(name, password);
        }}
      />
    </>
  );
}
