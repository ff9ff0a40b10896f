// The form that creates an account.

import { submitted } from '../components/form.js';
import { attempt } from '../state/notice.js';
import { useTexts } from '../state/preferences.js';

export interface NewAccountFormProps {
  readonly action: string;
  /** The roles to offer. If omitted, the account is an admin. */
  readonly roles?: readonly ('reader' | 'writer' | 'admin')[];
  readonly onSubmit: (account: {
    readonly name: string;
    readonly password: string;
    readonly role: string;
  }) => Promise<void>;
}

export function NewAccountForm({ action, roles, onSubmit }: NewAccountFormProps) {
  const texts = useTexts();
  const submit = async (event: Event) => {
    const form = event.currentTarget as HTMLFormElement;
    const fields = submitted(event);
    const [name = '', password = '', role = 'admin'] = ['name', 'password', 'role'].map((field) => fields.get(field));
    if (await attempt(() => onSubmit({ name, password, role }))) form.reset();
  };
  return (
    <form class="tools" onSubmit={submit}>
      <label>
        {texts.accounts.name}
        <input name="name" autocomplete="off" autocapitalize="none" spellcheck={false} required />
      </label>
      <label>
        {texts.accounts.password}
        <input
          name="password"
          type="password"
          autocomplete="new-password"
          placeholder={texts.accounts.passwordAdvice}
          minLength={8}
          required
        />
      </label>
      {roles && (
        <label>
          {texts.accounts.role}
          <select name="role">
            {roles.map((role) => (
              <option key={role} value={role}>
                {texts.accounts.roles[role]}
              </option>
            ))}
          </select>
        </label>
      )}
      <button type="submit" class="primary">
        {action}
      </button>
    </form>
  );
}
