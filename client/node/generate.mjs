// Makes src/generated.ts out of proto/flotilla/v1: the descriptors that the client loads, and a type for each message, enum and call.
// Runs before tsc, whenever the package is built or packed.
import { copyFileSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import protobuf from "protobufjs";

const here = fileURLToPath(new URL(".", import.meta.url));
const checkout = join(here, "..", "..");
const protos = join(checkout, "proto", "flotilla", "v1");
if (!existsSync(protos)) {
  console.error(`${protos} is missing: the package is built inside a checkout of Flotilla; elsewhere install what npm pack makes there`);
  process.exit(1);
}

const root = new protobuf.Root();
for (const file of readdirSync(protos).sort()) {
  if (file.endsWith(".proto")) protobuf.parse(readFileSync(join(protos, file), "utf8"), root, { alternateCommentMode: true });
}
const flotilla = root.lookup("flotilla.v1");
// The declarations of options extend protos that are not loaded. Methods keep their option values without them.
for (const item of [...flotilla.nestedArray]) if (item instanceof protobuf.Field) flotilla.remove(item);
root.resolveAll();

const lines = [];
const comment = (text, indent = "") => {
  if (!text) return;
  const safe = text.replaceAll("*/", "* /").split("\n");
  lines.push(`${indent}/**`, ...safe.map((line) => `${indent} * ${line}`.trimEnd()), `${indent} */`);
};
const lowerFirst = (name) => name[0].toLowerCase() + name.slice(1);

const SCALARS = { string: "string", bytes: "Buffer", bool: "boolean", double: "number", float: "number" };
const typeOf = (field) => {
  if (field.resolvedType) return field.resolvedType.name;
  return SCALARS[field.type] ?? (field.type.endsWith("64") ? "bigint" : "number");
};

function writeMessage(message) {
  comment(message.comment);
  lines.push(`export interface ${message.name} {`);
  for (const field of message.fieldsArray) {
    comment(field.comment, "  ");
    const type = typeOf(field);
    if (field.map) lines.push(`  ${field.name}: { [key: string]: ${type} };`);
    else if (field.repeated) lines.push(`  ${field.name}: ${type}[];`);
    else if (field.partOf) lines.push(`  ${field.name}?: ${type};`);
    else lines.push(`  ${field.name}: ${type}${field.resolvedType instanceof protobuf.Type ? " | null" : ""};`);
  }
  lines.push("}", "");
}

function writeEnum(names) {
  comment(names.comment);
  lines.push(`export type ${names.name} =`, ...Object.keys(names.values).map((name) => `  | "${name}"`));
  lines.push("  ;", "");
}

const calls = new Map();
function writeCall(method) {
  const name = lowerFirst(method.name);
  if (calls.has(name)) throw new Error(`two services have a call ${method.name}; client.admin has one name for each`);
  calls.set(name, method);
  const request = `Input<${method.resolvedRequestType.name}>`;
  const response = method.resolvedResponseType.name;
  comment(method.comment, "  ");
  const takes = method.requestStream ? `requests: Iterable<${request}> | AsyncIterable<${request}>` : `request: ${request}`;
  const gives = method.responseStream ? `AsyncGenerator<${response}, void, undefined>` : `Promise<${response}>`;
  lines.push(`  ${name}(${takes}, options?: CallOptions): ${gives};`);
}

const services = [];
for (const item of flotilla.nestedArray) {
  if (item instanceof protobuf.Type) writeMessage(item);
  else if (item instanceof protobuf.Enum) writeEnum(item);
  else if (item instanceof protobuf.Service) services.push(item);
}
lines.push("/** Every call of the brokers. Each is described where it stands in the protos. */", "export interface Calls {");
for (const service of services) service.methodsArray.forEach(writeCall);
lines.push("}", "");

const json = JSON.stringify(root.toJSON({ keepComments: false }), (key, value) => (key === "valuesOptions" ? undefined : value));
writeFileSync(
  join(here, "src", "generated.ts"),
  `// Made by generate.mjs out of proto/flotilla/v1.
import type { CallOptions, Input } from "./calls";

export const descriptors: { nested: { [name: string]: object } } = ${json};

${lines.join("\n")}`,
);
copyFileSync(join(checkout, "LICENSE"), join(here, "LICENSE"));
