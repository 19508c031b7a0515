// Live records as server-sent events. EventSource cannot send an Authorization header, so this reads them with fetch.
import { ApiError, ErrorBody, unreachable } from "./errors";
import { request } from "./http";
import { ReadParameters, recordsPath } from "./records";

export interface TailStep {
  lines: string[]; // for parseRecord; most records of a busy topic are never shown, so they stay unparsed
  cursor: string; // resumes after these records
}

interface ServerEvent {
  event?: string;
  id?: string;
  data?: string;
}

/** Yields once when connected, then for new records. Returns when the gateway ends the stream. */
export async function* tailRecords(
  topic: string,
  parameters: ReadParameters,
  signal: AbortSignal,
): AsyncGenerator<TailStep> {
  const response = await request(recordsPath(topic, parameters), { headers: { Accept: "text/event-stream" }, signal });
  // Not every record has an id. Holding records until the next id keeps a reconnect from repeating them.
  let lines: string[] = [];
  for await (const { event, id, data } of readEvents(response)) {
    if (event === "failure") throw new ApiError(JSON.parse(data ?? "") as ErrorBody);
    if (event === undefined && data !== undefined) lines.push(data);
    if (id === undefined) continue;
    yield { lines, cursor: id };
    lines = [];
  }
}

async function* readEvents(response: Response): AsyncGenerator<ServerEvent> {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let incomplete = "";
  while (reader) {
    const { value } = await reader.read().catch(() => {
      throw unreachable("The connection to the gateway was lost.");
    });
    if (value === undefined) return;
    const blocks = (incomplete + value).split("\n\n");
    incomplete = blocks.pop() ?? "";
    for (const block of blocks) yield parseEvent(block);
  }
}

function parseEvent(block: string): ServerEvent {
  const event: Record<string, string> = {};
  for (const line of block.split("\n")) {
    const colon = line.indexOf(":");
    event[line.slice(0, colon)] = line.slice(colon + 1).trimStart();
  }
  return event;
}
