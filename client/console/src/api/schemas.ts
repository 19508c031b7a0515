// The schema registry's routes, which follow Confluent's REST API.
import { ApiError, hasReason } from "./errors";
import { request, textOf } from "./http";

export interface SubjectVersion {
  subject: string;
  version: number;
  id: number;
  schemaType?: string; // absent: AVRO
}

export interface Schema extends SubjectVersion {
  references?: { name: string; subject: string; version: number }[];
  schema: string;
}

const SUBJECTS_PER_CALL = 1000;

export function listSubjects(prefix: string, signal: AbortSignal): Promise<string[]> {
  return get(`subjects?subjectPrefix=${encodeURIComponent(prefix)}`, signal);
}

/** Each entry comes with its schema, and the registry refuses a response above 16 MiB. Pages then shrink. */
export async function listLatestVersions(signal: AbortSignal): Promise<SubjectVersion[]> {
  const all: SubjectVersion[] = [];
  for (let limit = SUBJECTS_PER_CALL; ;) {
    try {
      const page = await get<Schema[]>(`schemas?latestOnly=true&offset=${all.length}&limit=${limit}`, signal);
      all.push(...page.map(({ subject, version, id, schemaType }) => ({ subject, version, id, schemaType })));
      if (page.length < limit) return all;
    } catch (error) {
      if (limit === 1 || !hasReason(error, "INVALID_ARGUMENT")) throw error;
      limit /= 10;
    }
  }
}

export async function listVersions(subject: string, signal: AbortSignal): Promise<number[]> {
  return get(`subjects/${segmentOf(subject)}/versions`, signal);
}

/** Also a soft-deleted version, because records may still have it. */
export async function getSchema(subject: string, version: string, signal: AbortSignal): Promise<Schema> {
  return get(`subjects/${segmentOf(subject)}/versions/${segmentOf(version)}?deleted=true`, signal);
}

/** The subject's own level, or else the global one. */
export async function getCompatibility(subject: string, signal: AbortSignal): Promise<string> {
  const path = `config/${segmentOf(subject)}?defaultToGlobal=true`;
  return (await get<{ compatibilityLevel: string }>(path, signal)).compatibilityLevel;
}

/** Browsers resolve the path segments "." and "..", even if they are percent-encoded. */
function segmentOf(name: string): string {
  if (name !== "." && name !== "..") return encodeURIComponent(name);
  const message = `A browser cannot request the name "${name}"`;
  throw new ApiError({ code: "invalid_argument", reason: "", message, hint: "Use flotilla schema get." });
}

async function get<T>(path: string, signal: AbortSignal): Promise<T> {
  return JSON.parse(await textOf(await request(path, { signal }))) as T;
}
