"""A Faust worker that recovers the table `counts` of an application from its changelog, and prints it for each line of its input.

faust_table.py BOOTSTRAP_SERVERS APPLICATION
"""
import asyncio
import json
import sys

import faust

OUTPUT, sys.stdout = sys.stdout, sys.stderr  # Faust prints its progress
BROKERS = [f"kafka://{address}" for address in sys.argv[1].split(",")]
# Faust declares topics with CreateTopics v1, which Kafka 4 has removed.
app = faust.App(sys.argv[2], broker=BROKERS, store="memory://", topic_partitions=1, web_enabled=False, topic_allow_declare=False,
                topic_disable_leader=True)
counts = app.Table("counts")


@app.agent(app.topic(sys.argv[2]))
async def count(stream: faust.StreamT[str]) -> None:
    async for _ in stream:
        pass


@app.task
async def print_table() -> None:
    await app.tables.wait_until_recovery_completed()
    while await asyncio.to_thread(sys.stdin.readline):
        print(json.dumps(dict(counts)), file=OUTPUT, flush=True)


faust.Worker(app, loglevel="warning", quiet=True, stdout=sys.stderr, redirect_stdouts=False).execute_from_commandline()
