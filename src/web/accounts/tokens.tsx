// The tokens of one account.

import { useState } from 'preact/hooks';
import type { GrantInfo, OperationName, TokenInfo } from '../../client/services/account-client.js';
import { Listing } from '../components/listing.js';
import { Time } from '../components/time.js';
import { confirmAction } from '../state/confirmations.js';
import { useList } from '../state/list.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';
import { NewTokenForm } from './new-token-form.js';

export function grantsText(texts: ReturnType<typeof useTexts>, grants: readonly GrantInfo[] = []): string {
  const described = grants.map(({ namespace, operations }) =>
    texts.labelled(namespace, texts.list(operations.map((each) => texts.accounts.operations[each as OperationName]))),
  );
  return described.join('; ');
}

export function Tokens({ account }: { readonly account: string }) {
  const texts = useTexts();
  const { blobs } = useSession();
  const [revoked, setRevoked] = useState<readonly string[]>([]);
  const list = useList(
    async function* () {
      yield* (await blobs.accounts()).tokens(account);
    },
    [blobs, account],
  );
  const revoke = async ({ id, label }: TokenInfo) => {
    const { revokeTitle, revokeText, revoke: action } = texts.accounts;
    if (!(await confirmAction({ title: revokeTitle(label || id), text: revokeText, action }))) return;
    await (await blobs.accounts()).revokeToken(account, id);
    setRevoked((ids) => [...ids, id]);
    list.reload();
  };
  return (
    <section>
      <h2>{texts.accounts.tokensOf(account)}</h2>
      <Listing
        list={list}
        label={texts.accounts.tokens}
        columns={[
          { name: texts.accounts.label },
          { name: texts.accounts.may },
          { name: texts.accounts.since, kind: 'minor' },
          { name: texts.accounts.until },
          { name: texts.accounts.revoke, kind: 'actions' },
        ]}
        keyOf={({ id }) => id}
        row={(token) => (
          <>
            <td>{token.label || <code>{token.id}</code>}</td>
            <td>
              {[
                texts.list(token.operations.map((each) => texts.accounts.operations[each as OperationName])),
                grantsText(texts, token.grants),
              ]
                .filter(Boolean)
                .join('; ') || texts.accounts.scopes.all}
            </td>
            <td class="minor">
              <Time at={token.createdAt} />
            </td>
            <td>
              {token.expiresAt === undefined ? texts.accounts.forever : <Time at={token.expiresAt} />}
              {token.parentId !== undefined && <small>{texts.accounts.orWithParent}</small>}
            </td>
            <td class="actions">
              <button type="button" class="link" onClick={() => attempt(() => revoke(token))}>
                {texts.accounts.revoke}
                <span class="hidden"> {token.label || token.id}</span>
              </button>
            </td>
          </>
        )}
        empty={<p>{texts.accounts.noTokens}</p>}
      />
      <NewTokenForm account={account} revoked={revoked} onCreated={list.reload} />
    </section>
  );
}
