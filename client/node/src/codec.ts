// Messages as bytes and as plain objects. 64-bit fields are bigint, bytes are Buffer, enums are their names.
import protobuf = require("protobufjs/light");
import { invalid } from "./errors";
import { descriptors } from "./generated";

const root = protobuf.Root.fromJSON(descriptors as protobuf.INamespace).resolveAll();
const messages = root.lookup("flotilla.v1") as protobuf.Namespace;

const types = new Map(messages.nestedArray.flatMap((item) => (item instanceof protobuf.Type ? [[item.name, item]] : [])));
export function typeNamed(name: string): protobuf.Type {
  const type = types.get(name);
  if (type === undefined) throw new Error(`no message ${name}`);
  return type;
}

export interface Method {
  name: string;
  path: string;
  request: protobuf.Type;
  response: protobuf.Type;
  requestStream: boolean;
  responseStream: boolean;
  /** flotilla.v1.MethodTraits. */
  traits: { idempotency?: string; fields?: string | string[] };
}

/** By the names in Calls: "createTopic". */
export const methods = new Map<string, Method>();
for (const service of messages.nestedArray) {
  if (!(service instanceof protobuf.Service)) continue;
  for (const method of service.methodsArray) {
    const name = protobuf.util.lcFirst(method.name);
    methods.set(name, {
      name,
      path: `/flotilla.v1.${service.name}/${method.name}`,
      request: method.resolvedRequestType as protobuf.Type,
      response: method.resolvedResponseType as protobuf.Type,
      requestStream: method.requestStream === true,
      responseStream: method.responseStream === true,
      traits: (method.parsedOptions as { "(method_traits)"?: Method["traits"] }[] | undefined)?.[0]?.["(method_traits)"] ?? {},
    });
  }
}

export function methodNamed(name: string): Method {
  const method = methods.get(name);
  if (method === undefined) throw new Error(`no call ${name}`);
  return method;
}

/** As the method's proto declares it. `request` is one that encode() accepts. */
export function isIdempotent({ traits, request: type }: Method, request: object): boolean {
  if (traits.idempotency === "IDEMPOTENCY_READ_ONLY" || traits.idempotency === "IDEMPOTENCY_ALWAYS") return true;
  return [traits.fields ?? []].flat().some((path) => isSet(type, request, path.split(".")));
}

function isSet(type: protobuf.Type, message: unknown, [step = "", ...rest]: string[]): boolean {
  const field = type.fields[protobuf.util.camelCase(step)];
  const value = field && (message as { [name: string]: unknown } | null | undefined)?.[field.name];
  if (field?.resolvedType instanceof protobuf.Type) {
    const inner = field.resolvedType;
    return (field.repeated ? ((value ?? []) as unknown[]) : [value]).every((element) => isSet(inner, element, rest));
  }
  if (field === undefined || value === undefined || value === null) return false;
  return field.partOf !== null || (field.type === "string" ? value !== "" : Number(value) !== 0);
}

export function decode<T>(type: protobuf.Type, bytes: Uint8Array): T {
  const options = { longs: BigInt, enums: String, defaults: true, arrays: true, objects: true };
  return type.toObject(type.decode(bytes), options) as T;
}

/** INVALID_ARGUMENT for what the message does not have: left out silently it would be a request for something else. */
export function encode(type: protobuf.Type, value: unknown): Buffer {
  return type.encode(messageOf(type, value, type.name)).finish() as Buffer;
}

function messageOf(type: protobuf.Type, value: unknown, where: string): { [name: string]: unknown } {
  if (type.name === "TopicRef" && typeof value === "string") return { name: value };
  if (typeof value !== "object" || value === null || Array.isArray(value) || ArrayBuffer.isView(value)) {
    throw invalid(`${where} is ${show(value)}; it has to be an object`);
  }
  const message: { [name: string]: unknown } = {};
  for (const [name, content] of Object.entries(value)) {
    const field = Object.hasOwn(type.fields, name) ? type.fields[name] : undefined;
    if (field === undefined) throw invalid(`${where} has no field ${name}; it has ${Object.keys(type.fields).join(", ")}`);
    if (content === undefined || content === null) continue;
    const path = `${where}.${name}`;
    if (field.map) {
      const entries = Object.entries(content as object);
      message[name] = Object.fromEntries(entries.map(([key, item]) => [key, itemOf(field, item, `${path}.${key}`)]));
    } else if (field.repeated) {
      if (!Array.isArray(content)) throw invalid(`${path} is ${show(content)}; it has to be an array`);
      message[name] = content.map((item, i) => itemOf(field, item, `${path}[${i}]`));
    } else {
      message[name] = itemOf(field, content, path);
    }
  }
  return message;
}

function itemOf(field: protobuf.Field, value: unknown, where: string): unknown {
  const refuse = (wanted: string): Error => invalid(`${where} is ${show(value)}; it has to be ${wanted}`);
  const type = field.resolvedType;
  if (type instanceof protobuf.Type) return messageOf(type, value, where);
  if (type instanceof protobuf.Enum) {
    const number = typeof value === "string" && Object.hasOwn(type.values, value) ? type.values[value] : value;
    if (!Number.isInteger(number)) throw refuse(`one of ${Object.keys(type.values).join(", ")}`);
    return number;
  }
  switch (field.type) {
    case "string":
      if (typeof value !== "string") throw refuse("a string");
      return value;
    case "bytes":
      return bytesOf(value, where);
    case "bool":
      if (typeof value !== "boolean") throw refuse("true or false");
      return value;
    case "double":
    case "float":
      if (typeof value !== "number") throw refuse("a number");
      return value;
    default:
      return field.type.endsWith("64") ? int64Of(value, where) : int32Of(value, where);
  }
}

function int32Of(value: unknown, where: string): number {
  if (typeof value !== "number" || !Number.isInteger(value) || value < -(2 ** 31) || value >= 2 ** 32) {
    throw invalid(`${where} is ${show(value)}; it has to be an integer of 32 bits`);
  }
  return value;
}

/** Decimal digits, which is what protobufjs takes without losing any. */
export function int64Of(value: unknown, where: string): string {
  const exact = typeof value === "bigint" || Number.isSafeInteger(value) || (typeof value === "string" && /^-?\d+$/.test(value));
  const number = exact ? BigInt(value as bigint | number | string) : undefined;
  if (number === undefined || BigInt.asIntN(64, number) !== number) {
    throw invalid(`${where} is ${show(value)}; it has to be an integer of 64 bits: a bigint, or a number up to 2^53 - 1`);
  }
  return number.toString();
}

/** Text becomes UTF-8. */
export function bytesOf(value: unknown, where: string): Uint8Array {
  if (typeof value === "string") return Buffer.from(value);
  if (value instanceof Uint8Array) return value;
  throw invalid(`${where} is ${show(value)}; it has to be a string, a Buffer or a Uint8Array`);
}

export function show(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  if (typeof value === "object") return Array.isArray(value) ? "an array" : `an object (${value.constructor?.name ?? "Object"})`;
  const text = typeof value === "string" ? JSON.stringify(value) : String(value);
  return text.length > 100 ? `${text.slice(0, 100)}...` : text;
}
