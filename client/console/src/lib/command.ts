/** False and undefined are left out, so that options can be written as `force && "--force"`. */
type Word = string | number | false | undefined | Word[];

/**
 * The CLI command of an action, quoted for a shell: flotilla("group delete", [name], force && "--force").
 * Operands that look like options come last, after "--".
 */
export function flotilla(command: string, operands: string[], ...options: Word[]): string {
  const words = operands.some((operand) => operand.startsWith("-")) ? [options, "--", operands] : [operands, options];
  return ["flotilla", command, ...flatten(words)].join(" ");
}

export function shellQuote(word: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  if (!hasControlCharacter(word)) return `'${word.replace(/'/g, `'\\''`)}'`;
  const escaped = word.replace(/[\\']/g, "\\$&").replace(/[\p{Cc}\p{Bidi_Control}]/gu, encodeAsHexEscapes);
  return `$'${escaped}'`;
}

/** A terminal interprets these when they are pasted, or reorders the command. A newline is safe inside quotes. */
export function hasControlCharacter(text: string): boolean {
  return /(?!\n)[\p{Cc}\p{Bidi_Control}]/u.test(text);
}

function encodeAsHexEscapes(character: string): string {
  return encodeURIComponent(character).replace(/%/g, "\\x");
}

function flatten(word: Word): string[] {
  if (word === false || word === undefined) return [];
  return Array.isArray(word) ? word.flatMap(flatten) : [shellQuote(String(word))];
}
