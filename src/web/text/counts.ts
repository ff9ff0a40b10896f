// Counts as the strings of each language spell them.

export const many = (count: number, one: string, more: string) =>
  `${count.toLocaleString('en')} ${count === 1 ? one : more}`;

export const number = (count: number) => count.toLocaleString('zh-CN');
