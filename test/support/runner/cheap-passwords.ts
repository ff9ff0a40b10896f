// A vite and rolldown plugin that lowers the password hashing cost, which would otherwise dominate the run time of
// servers under test. The hasher's own tests cover the production cost.

export const cheapCost = { logN: 4, r: 8, p: 1 };

const dear = "import { passwordCost } from '../../api/auth/password-hasher.js';";

export const cheapPasswords = {
  name: 'cheap-passwords',
  /** Must run before Vite's own plugins rewrite the imports. */
  enforce: 'pre' as const,
  transform(code: string, id: string) {
    if (!/\/server\/(compose\/accounts|offline\/offline-accounts)\.[jt]s$/.test(id)) return undefined;
    if (!code.includes(dear)) throw new Error(`${id} does not import passwordCost`);
    return { code: code.replace(dear, `const passwordCost = ${JSON.stringify(cheapCost)};`), map: null };
  },
};
