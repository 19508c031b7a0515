/** False and undefined are left out, so that options can be written as `force && "--force"`. */
type Word = string | number | false | undefined | Word[];

/** The CLI command of an action, quoted for a POSIX shell. */
export function flotilla(...words: Word[]): string {
  return ["flotilla", ...words.flatMap(flatten)].join(" ");
}

export function shellQuote(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replace(/'/g, `'\\''`)}'`;
}

function flatten(word: Word): string[] {
  if (word === false || word === undefined) return [];
  return Array.isArray(word) ? word.flatMap(flatten) : [shellQuote(String(word))];
}
