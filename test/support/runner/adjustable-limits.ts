// A rolldown plugin for the tests' bundle of the command. It lets a test lower the limits of a server in another process, in
// all its threads.

/** Its value is JSON, such as `{"fileLimits": {"uploadIdleMilliseconds": 1000}}`. */
export const limitsVariable = 'CAIRN_TEST_LIMITS';

export const adjustableLimits = {
  name: 'adjustable-limits',
  transform(code: string, id: string) {
    const group = id.includes('/base/limits/') ? /export const (\w+Limits) =/.exec(code)?.[1] : undefined;
    if (group === undefined) return undefined;
    const changes = `JSON.parse(process.env.${limitsVariable} ?? '{}').${group}`;
    return { code: `${code}\nObject.assign(${group}, ${changes});\n`, map: null };
  },
};
