import { TopicRef } from "../../api/rpc";

/** TOPIC/NUMBER, as in the CLI. */
export function partitionName({ topic, partition }: { topic: TopicRef; partition: number }): string {
  return `${topic.name}/${partition}`;
}
