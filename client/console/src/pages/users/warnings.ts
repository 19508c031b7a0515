import { Warnings } from "../../api/security";
import { capitalize } from "../../lib/format";

export function withWarnings(message: string, { warnings }: Warnings): string {
  return [message, ...warnings.map(capitalize)].join(". ");
}
