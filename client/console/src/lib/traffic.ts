// Rates from successive samples of the topics' counters. The history lives in the tab.
import { TopicStats, TopicWithStats } from "../api/topics";
import { sum } from "./format";

export interface Rates {
  recordsIn: number;
  bytesIn: number;
  bytesOut: number;
}

export interface TrafficPoint {
  timeMs: number;
  rates?: Rates; // absent: a gap
  incomplete: boolean; // `rates` lacks the topics that have an unavailable partition
}

export interface TopicWithRates extends TopicWithStats {
  rates?: Rates;
}

export interface Traffic {
  topics: TopicWithRates[];
  history: TrafficPoint[];
}

export const HISTORY_MS = 5 * 60_000;

export class TrafficMeter {
  private previous = new Map<string | undefined, TopicStats | undefined>();
  private previousTimeMs = 0;
  private history: TrafficPoint[] = [];

  addSample(sample: TopicWithStats[], timeMs: number): Traffic {
    const elapsedMs = timeMs - this.previousTimeMs;
    const comparable = elapsedMs > 0 && elapsedMs <= HISTORY_MS;
    const topics = sample.map((topic) => {
      const before = comparable ? this.previous.get(topic.topic.topicId) : undefined;
      return { ...topic, rates: ratesBetween(before, topic.stats, elapsedMs / 1000) };
    });
    this.previous = new Map(sample.map(({ topic, stats }) => [topic.topicId, stats]));
    this.previousTimeMs = timeMs;
    const recent = this.history.filter((point) => point.timeMs > timeMs - HISTORY_MS);
    const incomplete = sample.some(({ stats }) => stats?.partitionsUnknown !== 0);
    this.history = [...recent, { timeMs, rates: totalRates(topics), incomplete }];
    return { topics, history: this.history };
  }
}

/** An election gives the byte counters another origin. */
function ratesBetween(
  before: TopicStats | undefined,
  after: TopicStats | undefined,
  seconds: number,
): Rates | undefined {
  if (!before || !after || before.leaderEpochSum !== after.leaderEpochSum) return undefined;
  if (before.partitionsUnknown > 0 || after.partitionsUnknown > 0) return undefined;
  const rate = (counter: keyof TopicStats) =>
    Math.max(0, Number(BigInt(after[counter]) - BigInt(before[counter]))) / seconds;
  return { recordsIn: rate("highWatermarkSum"), bytesIn: rate("appendedBytes"), bytesOut: rate("fetchedBytes") };
}

function totalRates(topics: TopicWithRates[]): Rates | undefined {
  if (topics.length > 0 && !topics.some(({ rates }) => rates)) return undefined;
  const total = (name: keyof Rates) => sum(topics.map(({ rates }) => rates?.[name]));
  return { recordsIn: total("recordsIn"), bytesIn: total("bytesIn"), bytesOut: total("bytesOut") };
}
