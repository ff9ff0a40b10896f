// The tokens of one account. A new token's secret is shown only once.

import { useState } from 'preact/hooks';
import type { GrantInfo, OperationName, TokenInfo } from '../../client/services/account-client.js';
import { submitted } from '../components/form.js';
import { Listing } from '../components/listing.js';
import { Time } from '../components/time.js';
import { confirmAction } from '../state/confirmations.js';
import { useList } from '../state/list.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';
import { useSession } from '../state/session.js';

const daySeconds = 24 * 3600;

export function grantsText(texts: ReturnType<typeof useTexts>, grants: readonly GrantInfo[] = []): string {
  const described = grants.map(({ namespace, operations }) =>
    texts.labelled(namespace, texts.list(operations.map((each) => texts.accounts.operations[each as OperationName]))),
  );
  return described.join('; ');
}

export function Tokens({ account }: { readonly account: string }) {
  const texts = useTexts();
  const { blobs } = useSession();
  const [made, setMade] = useState<string>();
  const list = useList(
    async function* () {
      yield* (await blobs.accounts()).tokens(account);
    },
    [blobs, account],
  );
  const make = async (event: Event) => {
    const form = event.currentTarget as HTMLFormElement;
    const fields = submitted(event);
    await attempt(async () => {
      const seconds = Number(fields.get('days') ?? 0) * daySeconds;
      const label = fields.get('label') ?? '';
      setMade((await (await blobs.accounts()).createToken({ account, label, seconds })).token);
      form.reset();
      list.reload();
    });
  };
  const revoke = async ({ id, label }: TokenInfo) => {
    const { revokeTitle, revokeText, revoke: action } = texts.accounts;
    if (!(await confirmAction({ title: revokeTitle(label || id), text: revokeText, action }))) return;
    await (await blobs.accounts()).revokeToken(account, id);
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
          { name: texts.accounts.may, kind: 'minor' },
          { name: texts.accounts.until },
          { name: texts.accounts.revoke, kind: 'actions' },
        ]}
        keyOf={({ id }) => id}
        row={(token) => (
          <>
            <td>{token.label || <code>{token.id}</code>}</td>
            <td class="minor">
              {texts.list(token.operations.map((each) => texts.accounts.operations[each as OperationName]))}{' '}
              {grantsText(texts, token.grants)}
            </td>
            <td>{token.expiresAt === undefined ? texts.accounts.forever : <Time at={token.expiresAt} />}</td>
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
      <form class="tools" onSubmit={make}>
        <label>
          {texts.accounts.label}
          <input name="label" required />
        </label>
        <label>
          {texts.accounts.days}
          <input name="days" type="number" min="1" max="3650" value="90" required />
        </label>
        <button type="submit">{texts.accounts.makeToken}</button>
      </form>
      {made && (
        <div class="notice" role="status">
          <p>{texts.accounts.made}</p>
          <pre>{made}</pre>
        </div>
      )}
    </section>
  );
}
