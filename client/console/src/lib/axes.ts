import { formatBytes, formatCompact, formatDuration, Quantity } from "./format";

/** How a chart labels its values. */
export interface Axis {
  format: (value: Quantity) => string;
  roundUp: (step: number) => number; // to a distance between ticks that has round labels
}

const TIME_STEPS_MS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21_600, 43_200].map(
  (s) => s * 1000,
);
const DAY_MS = 86_400_000;

function roundUpDecimal(step: number): number {
  const magnitude = 10 ** Math.floor(Math.log10(Math.max(step, 1)));
  return magnitude * ([1, 2, 5].find((factor) => factor * magnitude >= step) ?? 10);
}

export const COUNT_AXIS: Axis = { format: formatCompact, roundUp: roundUpDecimal };

export const BYTES_AXIS: Axis = {
  format: formatBytes,
  roundUp: (step) => 2 ** Math.ceil(Math.log2(Math.max(step, 256))),
};

export const DURATION_AXIS: Axis = {
  format: formatDuration,
  roundUp: (step) => TIME_STEPS_MS.find((round) => round >= step) ?? DAY_MS * roundUpDecimal(step / DAY_MS),
};
