"""1,000 topics and 1,000 groups: the calls of a page do not grow with their number.

It also prints how long each page takes to become usable. Like a benchmark, it fails on no time.
"""
import collections
import concurrent.futures
import statistics

from console_scene import ConsoleScene
from nodes import wait_until
from scene import main

COUNT = 1000
ATTEMPTS = 5
CALLS_MAX = 8

# Resolves when the page has no loading state left and shows a text. Times are from the start of the navigation.
MEASURE = """
const [text] = arguments;
return new Promise(function check(resolve) {
  if (document.querySelector(".skeleton") || !document.body.textContent.includes(text)) return setTimeout(check, 5, resolve);
  const calls = performance.getEntriesByType("resource").filter((entry) => entry.initiatorType === "fetch");
  resolve([performance.now(), calls.map((entry) => new URL(entry.name).pathname)]);
});
"""


class ScaleTest(ConsoleScene):
    def add_topic_and_group(self, number):
        topic = f"topic-{number:04}"
        self.client.create_topic(topic, 1, 1)
        self.commit(f"group-{number:04}", 0, topic)

    def test_pages_load_with_few_calls(self):
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(self.add_topic_and_group, range(COUNT)))
        self.produce("the only record", topic="topic-0999")
        self.open().see("group-0999")  # its lag has been measured

        pages = {
            "": "1,000 groups",
            "topics": "1–50 of 1,000",
            "groups": "1–50 of 1,000",
            "topics/topic-0999": "the only record",
            "topics/topic-0999?tab=groups": "group-0999",
            "topics/topic-0999?tab=settings": "retention_ms",
            "groups/group-0999": "topic-0999/0",
        }
        for route, text in pages.items():
            with self.subTest(route):
                times_ms, call_lists = zip(*(self.open(route).run(MEASURE, text) for _ in range(ATTEMPTS)))
                usable_ms, calls = statistics.median(times_ms), min(call_lists, key=len)  # a slow load includes a refresh
                print(f"#/{route}: usable after {usable_ms:.0f} ms, {len(calls)} calls")
                self.assertLessEqual(len(calls), CALLS_MAX, collections.Counter(calls))

        browser = self.open("topics")
        browser.click("Records")
        wait_until("the topic with a record is first", lambda: browser.rows()[0][0] == "topic-0999")
        browser.fill("Search topics", "c-050")
        browser.see_column(0, [f"topic-{number:04}" for number in range(500, 510)])


if __name__ == "__main__":
    main()
