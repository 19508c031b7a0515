// CSV as in RFC 4180, with no cell that a spreadsheet would evaluate.

const NUMBER = /^-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?$/;
const FORMULA = /^[\s\p{Cc}\p{Cf}]*[=+\-\u2212@\t\r]/u;

/** The byte order mark makes Excel read UTF-8. */
export function formatCsv(rows: string[][]): string {
  return `\ufeff${rows.map((row) => `${row.map(formatCell).join(",")}\r\n`).join("")}`;
}

/** All text is quoted, because some spreadsheets also split at semicolons and tabs. */
function formatCell(text: string): string {
  if (text === "" || NUMBER.test(text)) return text;
  const isFormula = FORMULA.test(text.normalize("NFKC")); // NFKC maps full-width forms to ASCII
  return `"${isFormula ? "'" : ""}${text.replace(/"/g, '""')}"`;
}
