// A plugin for vite and rolldown: servers under test take moments to check a password. They would spend most of their time on it,
// as its hash is meant to be dear. The product's own cost is seen by the tests of the hasher.

export const cheapCost = { logN: 4, r: 8, p: 1 };

const dear = "import { passwordCost } from '../../api/auth/password-hasher.js';";

export const cheapPasswords = {
  name: 'cheap-passwords',
  /** Vite's own plugins write the imports anew. */
  enforce: 'pre' as const,
  transform(code: string, id: string) {
    if (!/\/server\/(compose\/main-thread|offline\/offline-accounts)\.[jt]s$/.test(id)) return undefined;
    if (!code.includes(dear)) throw new Error(`${id} does not say what a password costs`);
    return { code: code.replace(dear, `const passwordCost = ${JSON.stringify(cheapCost)};`), map: null };
  },
};
