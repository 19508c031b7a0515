import { changeIdempotently, Int64, read, TopicRef } from "./rpc";

export interface ConfigEntry {
  name: string;
  value: string;
  source: `CONFIG_SOURCE_${"UNSPECIFIED" | "DEFAULT" | "CLUSTER" | "TOPIC"}`;
  type: `CONFIG_TYPE_${"UNSPECIFIED" | "STRING" | "INTEGER" | "BOOLEAN" | "CHOICE"}`;
  range: string;
  documentation: string;
  withoutEffect: boolean;
}

export interface Config {
  entries: ConfigEntry[];
  version: Int64;
}

export interface ConfigChange {
  topic: TopicRef;
  name: string;
  value: string | null; // null: inherit the cluster's value
  expectedVersion: Int64;
}

export interface ConfigPreview extends Config {
  consequences: string[];
}

export function getConfig(topic: TopicRef, signal: AbortSignal): Promise<Config> {
  return read("AdminService/GetConfig", { resource: { topic } }, signal);
}

export function previewConfigChange(change: ConfigChange, signal: AbortSignal): Promise<ConfigPreview> {
  return read("AdminService/UpdateConfig", { ...requestOf(change), validateOnly: true }, signal);
}

export function applyConfigChange(change: ConfigChange): Promise<unknown> {
  return changeIdempotently("AdminService/UpdateConfig", requestOf(change));
}

function requestOf({ topic, name, value, expectedVersion }: ConfigChange): object {
  const update = value === null ? { unsetNames: [name] } : { setValues: { [name]: value } };
  return { resource: { topic }, expectedVersion, ...update };
}
