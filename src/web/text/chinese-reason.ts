// Translates the server's English description of what references a blob. Unknown descriptions stay in English.

const name = '("(?:[^"\\\\]|\\\\.)*")';

export const translations: readonly (readonly [english: string, chinese: string])[] = [
  [`version (\\d+) of the file ${name}`, '文件 $2 的第 $1 版'],
  ['version (\\d+) of the numbered file (\\d+)', '编号文件 $2 的第 $1 版'],
  [`the tree ${name}`, '目录树 $1'],
  [`${name} of the tree ${name}`, '目录树 $2 中的 $1'],
  [`the pin ${name}`, '固定项 $1'],
  [`the stream ${name}`, '流 $1'],
  ['a live stream', '进行中的流'],
  ['the upload (\\w+)', '上传 $1'],
  [`the upload (\\w+) of ${name}`, '$2 的上传 $1'],
  [`an upload of ${name}`, '$1 的上传'],
  [`the reference ${name} in ${name}`, '$2 中的引用 $1'],
];

export function chineseReason(reason: string): string {
  for (const [english, chinese] of translations) {
    const pattern = new RegExp(`^${english}$`);
    if (pattern.test(reason)) return reason.replace(pattern, chinese);
  }
  return reason;
}
