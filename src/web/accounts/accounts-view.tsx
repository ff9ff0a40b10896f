// The accounts section. Admins see all accounts; other users see only their own tokens and password.

import { PageHead } from '../components/page-head.js';
import { useTexts } from '../state/preferences.js';
import { logIn, useSession } from '../state/session.js';
import { AccountList } from './account-list.js';
import { NewAccountForm } from './new-account-form.js';
import { PasswordForm } from './password-form.js';
import { Tokens } from './tokens.js';

export function AccountsView() {
  const texts = useTexts();
  const { account, may } = useSession();
  return (
    <div class="accounts compact">
      <PageHead title={texts.sections.accounts} />
      {account === undefined ? <FirstAccount /> : may('admin') ? <AccountList /> : <Tokens account={account} />}
      {account !== undefined && <PasswordForm account={account} />}
    </div>
  );
}

/** Shown while the server has no accounts: a warning, and the form that creates the first admin. */
function FirstAccount() {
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
