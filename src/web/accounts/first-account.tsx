// On a server that is open to all: what that means, and the account that closes it.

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
