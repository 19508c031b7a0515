// Routes are after the "#", so every view has a link and the server needs to know none of them.

export type Parameters = Record<string, string | undefined>;

export interface Route {
  path: string[];
  parameters: Parameters;
}

export function parseRoute(hash: string): Route {
  const [path = "", ...query] = hash.replace(/^#/, "").split("?");
  return {
    path: path.split("/").filter(Boolean).map(decode),
    parameters: Object.fromEntries(new URLSearchParams(query.join("?"))),
  };
}

/** Empty parameters are left out. */
export function href(path: string[], parameters: Parameters = {}): string {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) if (value) query.set(name, value);
  return [`#/${path.map(encodeURIComponent).join("/")}`, query.toString()].filter(Boolean).join("?");
}

export function topicHref(topic: string, parameters?: Parameters): string {
  return href(["topics", topic], parameters);
}

export function recordHref(topic: string, partition: number, offset: string, options?: Parameters): string {
  return topicHref(topic, {
    ...options,
    order: "oldest",
    partition: String(partition),
    offset,
    record: `${partition}:${offset}`,
  });
}

export function groupHref(group: string): string {
  return href(["groups", group]);
}

export function queueHref(queue: string): string {
  return href(["queues", queue]);
}

export function subjectHref(subject: string, version?: number | string): string {
  return href(["schemas", subject], { version: version?.toString() });
}

/** The current address with some parameters changed. */
export function withParameters(changes: Parameters): string {
  const { path, parameters } = parseRoute(location.hash);
  return href(path, { ...parameters, ...changes });
}

export function navigate(address: string): void {
  location.hash = address;
}

/** Adds no history entry, and notifies at once, which keeps the caret of a controlled input in place. */
export function replaceRoute(address: string): void {
  history.replaceState(null, "", address);
  dispatchEvent(new HashChangeEvent("hashchange"));
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}
