// The accounts section. Admins see all accounts; other users see only their own tokens.

import { PageHead } from '../components/page-head.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { AccountList } from './account-list.js';
import { FirstAccount } from './first-account.js';
import { Tokens } from './tokens.js';

export function AccountsView() {
  const texts = useTexts();
  const { account, may } = useSession();
  return (
    <>
      <PageHead title={texts.sections.accounts} />
      {account === undefined ? <FirstAccount /> : may('admin') ? <AccountList /> : <Tokens account={account} />}
    </>
  );
}
