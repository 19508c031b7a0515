// Lossless JSON. JSON.parse rounds numbers to doubles, drops duplicate keys and reorders keys that look like numbers.

export interface JsonMember {
  name?: string; // as written, with quotes; absent in an array
  value: Json;
}

export type Json =
  { kind: "object" | "array"; members: JsonMember[] } | { kind: "string" | "number" | "literal"; text: string };

const DOCUMENT_START = /^\s*(?:\[\s*)*(?:\{\s*)?"|^\s*\[\s*(?:[-\d[{]|true|false|null)/;
const STRING_ESCAPE = /\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|\\u[\da-fA-F]{4}|\\./g;
const SEPARATORS = /[\s,:]*/y;
const SCALAR = /[^\s,\]}]+/y;
const INDENT_DEPTH_MAX = 32; // keeps indented text proportional to its source

/** Throws if the text is not JSON. */
export function parseJson(text: string): Json {
  JSON.parse(text); // validates, so the parser can assume correct syntax
  return new Parser(text).value();
}

/** On one line, unless `indent` is given. Numbers and strings stay as they were written. */
export function formatJson(json: Json, indent = ""): string {
  const parts: string[] = [];
  const lineBreak = (depth: number) => indent && `\n${indent.repeat(Math.min(depth, INDENT_DEPTH_MAX))}`;
  function append(value: Json, depth: number): void {
    if ("text" in value) return void parts.push(value.text);
    parts.push(value.kind === "object" ? "{" : "[");
    value.members.forEach(({ name, value: member }, index) => {
      parts.push(index > 0 ? "," : "", lineBreak(depth + 1), name ? `${name}:${indent && " "}` : "");
      append(member, depth + 1);
    });
    parts.push(value.members.length > 0 ? lineBreak(depth) : "", value.kind === "object" ? "}" : "]");
  }
  append(json, 0);
  return parts.join("");
}

/** An object's members by name. Anything else has none. */
export function fieldsOf(json?: Json): Map<string, Json> {
  const members = json?.kind === "object" ? json.members : [];
  return new Map(members.map(({ name = "", value }) => [JSON.parse(name) as string, value]));
}

/** Null: the text is no JSON, or is nested too deeply. */
export function tryParseJson(text: string): Json | null {
  try {
    return parseJson(text);
  } catch {
    return null;
  }
}

/** Null: the text is no JSON object, array or string, or is nested too deeply. */
export function tryParseDocument(text: string): Json | null {
  return /^\s*[[{"]/.test(text) ? tryParseJson(text) : null;
}

/**
 * Turns "M\u00fcller" into "Müller" in a JSON text, which may be cut off. Quotes, backslashes and control characters
 * stay escaped, so the result means the same. Other text is returned as it is.
 */
export function decodeStrings(text: string): string {
  if (!DOCUMENT_START.test(text)) return text;
  return text.replace(STRING_ESCAPE, (sequence) => {
    if (!/^\\(?:u.|\/)/.test(sequence)) return sequence;
    const decoded = JSON.parse(`"${sequence}"`) as string;
    return /["\\\p{Cc}\p{Cs}]/u.test(decoded) ? sequence : decoded;
  });
}

/** As JSON.parse would return it, but with numbers as strings. */
export function toPlain(json: Json): unknown {
  switch (json.kind) {
    case "object":
      return Object.fromEntries(
        json.members.map(({ name = "", value }) => [JSON.parse(name) as string, toPlain(value)]),
      );
    case "array":
      return json.members.map(({ value }) => toPlain(value));
    case "number":
      return json.text;
    default:
      return JSON.parse(json.text);
  }
}

class Parser {
  private position = 0;

  constructor(private readonly text: string) {}

  value(): Json {
    const first = this.peek();
    if (first === "{") return { kind: "object", members: this.members("}") };
    if (first === "[") return { kind: "array", members: this.members("]") };
    if (first === '"') return { kind: "string", text: this.string() };
    return { kind: "tfn".includes(first) ? "literal" : "number", text: this.take(SCALAR) };
  }

  private members(close: "}" | "]"): JsonMember[] {
    const members: JsonMember[] = [];
    this.position++;
    while (this.peek() !== close) {
      const name = close === "}" ? this.string() : undefined;
      members.push({ name, value: this.value() });
    }
    this.position++;
    return members;
  }

  private string(): string {
    const start = this.position++;
    while (this.text[this.position] !== '"') this.position += this.text[this.position] === "\\" ? 2 : 1;
    return this.text.slice(start, ++this.position);
  }

  private peek(): string {
    this.take(SEPARATORS);
    return this.text.charAt(this.position);
  }

  private take(pattern: RegExp): string {
    pattern.lastIndex = this.position;
    const taken = pattern.exec(this.text)?.[0] ?? "";
    this.position += taken.length;
    return taken;
  }
}
