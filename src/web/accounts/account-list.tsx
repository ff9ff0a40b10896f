// The admin's table of all accounts and their roles, with the tokens of the selected account.

import { useState } from 'preact/hooks';
import type { AccountInfo, RoleName } from '../../client/services/account-client.js';
import { Choice } from '../components/choice.js';
import { Listing } from '../components/listing.js';
import { Time } from '../components/time.js';
import { confirmAction } from '../state/confirmations.js';
import { useList } from '../state/list.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { openSession, useSession } from '../state/session.js';
import { NewAccountForm } from './new-account-form.js';
import { grantsText, Tokens } from './tokens.js';

const roles = ['reader', 'writer', 'admin'] as const;
type Role = (typeof roles)[number];

export function AccountList() {
  const texts = useTexts();
  const { blobs, account: own } = useSession();
  const [shown, setShown] = useState(own!);
  const list = useList(
    async function* () {
      yield* (await blobs.accounts()).accounts();
    },
    [blobs],
  );
  const change = (work: () => Promise<unknown>) => attempt(work).then(list.reload);
  const setRole = async (name: string, role: Role) => {
    const { ownRoleTitle, ownRoleText, roleTitle, roleEffects, roleText, changeRole: action } = texts.accounts;
    const title = name === own ? ownRoleTitle : roleTitle(name, texts.accounts.roles[role]);
    const text = texts.sentence(roleEffects[role]) + (name === own ? ownRoleText : roleText);
    if (!(await confirmAction({ title, text, action }))) return;
    await (await blobs.accounts()).setRoles(name, [role]);
    if (name === own) await openSession();
  };
  const remove = async (name: string) => {
    const { removeTitle, removeText } = texts.accounts;
    if (!(await confirmAction({ title: removeTitle(name), text: removeText, action: texts.remove }))) return;
    await (await blobs.accounts()).removeAccount(name);
    if (name === shown) setShown(own!);
  };
  const roleOf = ({ name, roles: has }: AccountInfo) => {
    const [role] = has;
    if (role === undefined) return undefined;
    // Node accounts belong to other servers, so their role is not editable.
    if (!roles.some((each) => each === role)) return texts.accounts.roles[role as RoleName];
    return (
      <Choice
        label={texts.labelled(texts.accounts.role, name)}
        value={role}
        options={roles.map((each) => [each, texts.accounts.roles[each]])}
        onChoose={(next) => void change(() => setRole(name, next as Role))}
      />
    );
  };
  return (
    <>
      <Listing
        list={list}
        label={texts.sections.accounts}
        columns={[
          { name: texts.accounts.name },
          { name: texts.accounts.role },
          { name: texts.accounts.since, kind: 'minor' },
          { name: texts.remove, kind: 'actions' },
        ]}
        keyOf={({ name }) => name}
        row={(account) => (
          <>
            <td>
              <button
                type="button"
                class="link"
                aria-pressed={account.name === shown}
                onClick={() => setShown(account.name)}
              >
                {account.name}
              </button>
            </td>
            <td>
              {roleOf(account)} {grantsText(texts, account.grants)}
            </td>
            <td class="minor">
              <Time at={account.createdAt} />
            </td>
            <td class="actions">
              <button type="button" class="link" onClick={() => change(() => remove(account.name))}>
                {texts.remove}
                <span class="hidden"> {account.name}</span>
              </button>
            </td>
          </>
        )}
        empty={null}
      />
      <NewAccountForm
        action={texts.accounts.add}
        roles={roles}
        onSubmit={async ({ name, password, role }) => {
          await (await blobs.accounts()).addAccount({ name, password, roles: [role as RoleName] });
          list.reload();
        }}
      />
      <Tokens key={shown} account={shown} />
    </>
  );
}
