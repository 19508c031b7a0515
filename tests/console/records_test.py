"""The records page: unusual records, positions, search, key lookup and the live tail."""
import base64
import json
import urllib.parse

from console_scene import ConsoleScene
from nodes import wait_until
from ports import free_ports
from scene import main
from selenium.webdriver.common.keys import Keys

OFFSET, KEY, VALUE = 2, 3, 4  # columns
MARKUP = '<img src=x onerror="document.title=1"><script>document.title=1</script>'
STALE = "This data is out of date"  # this banner shifts the page, so a click can miss while it appears or disappears


def binary(data):
    return {"base64": base64.b64encode(data).decode()}


class RecordsTest(ConsoleScene):
    def open_records(self, **parameters):
        return self.open(f"topics/{self.topic}?{urllib.parse.urlencode(parameters)}")

    def write_again(self):
        self.browser.click("Write again")
        self.browser.click("Write")
        self.browser.see("Written to partition 0")

    def test_markup_is_shown_as_text(self):
        self.create_topic()
        self.produce({"key": MARKUP, "value": MARKUP, "headers": [{"key": "<i>name</i>", "value": MARKUP}]})
        browser = self.open_records()
        browser.see_column(VALUE, [MARKUP])
        browser.click("0")
        browser.see_column(1, [MARKUP])
        browser.see("<i>name</i>")
        self.assertEqual(browser.run("return document.querySelectorAll('body :is(script, i, img:not(.logo))').length"), 0)

    def test_numbers_are_shown_copied_and_written_digit_for_digit(self):
        value = '{"id": 12345678901234567891,\r\n "2": 1.10, "1": [1e400, -0], "id": "a\\"]"}'
        self.create_topic()
        self.produce(value)
        browser = self.open_records(record="0:0")
        browser.see('"id": 12345678901234567891,\n"2": 1.10,', "1e400,\n-0", '"id": "a\\"]"')
        browser.click('"1": [')
        browser.see("2 items")
        browser.see_no("1e400,\n")
        browser.clipboard()
        browser.click("Copy value")
        wait_until("the value is in the clipboard", lambda: browser.clipboard() == value)
        self.write_again()
        self.assertEqual([record["value"] for record in self.stored()], [value, value])

    def test_the_shown_command_writes_the_same_record(self):
        record = {"key": "it's", "value": 'a "b" $HOME `c` \\n %s\n', "headers": [{"key": "h", "value": binary(b"\x80")}]}
        self.create_topic()
        self.produce(record)
        browser = self.open_records(record="0:0")
        browser.click("Write again")
        self.run_shown_command("flotilla produce")
        self.assertEqual([{name: stored[name] for name in record} for stored in self.stored()], [record, record])

    def test_an_edited_key_chooses_its_own_partition(self):
        self.create_topic(2)
        self.produce({"key": "old", "value": "v", "partition": 1})
        browser = self.open_records(record="1:0")
        browser.click("Write again")
        browser.see('{"key":"old","value":"v","partition":1}')
        browser.fill("Key", "new")
        browser.see('{"key":"new","value":"v"}')

    def test_bytes_that_are_not_utf8(self):
        record = {"key": binary(b"\xff"), "value": binary(b"\x00\xff\xfeAB"), "headers": [{"key": "h", "value": binary(b"\x80")}]}
        self.create_topic()
        self.produce(record, {"key": "gone", "value": None}, "")
        browser = self.open_records(raw=1)
        browser.see_column(VALUE, ["empty", "tombstone", "binary 00 ff fe 41 42"])
        browser.click("0")
        browser.see("000000  00 ff fe 41 42")
        browser.see_column(1, ["binary\n80"])
        self.write_again()
        self.assertEqual({name: self.stored()[-1][name] for name in record}, record)

    def test_json_strings_are_shown_decoded(self):
        value = json.dumps({"Straße": "Müller 😀", "kept": '"\\u00fc\n\ud800'}).replace('\\"', "\\u0022")
        self.create_topic()
        self.produce({"key": json.dumps("Zoë"), "value": value}, r"[INFO] C:\u00fc", json.dumps(["ü" * 100]))
        browser = self.open_records()
        kept = r'"kept": "\u0022\\u00fc\n\ud800"'
        browser.see_column(VALUE, ['["' + "ü" * 42 + r"\u", r"[INFO] C:\u00fc", '{"Straße": "Müller 😀", ' + kept + "}"])
        browser.see('"Zoë"')
        browser.click("0")
        browser.see('"Straße": "Müller 😀",\n' + kept)
        self.write_again()
        self.assertEqual(self.stored()[-1]["value"], value)

    def test_an_edit_keeps_line_endings(self):
        headers = [{"key": "two\nlines", "value": "first\nsecond"}, {"key": "crlf", "value": "a\r\nb"}]
        self.create_topic()
        self.produce({"key": "k\r", "value": "a\r\nb\rc\nC:\\r\x00", "headers": headers})
        browser = self.open_records(record="0:0")
        browser.click("Write again")
        self.assertEqual(browser.value("Value"), "a\\r\nb\\rc\nC:\\\\r\\x00")
        browser.see("Control characters are escaped")
        for label, text in (("Key", "1"), ("Value", "2\\r\n"), ("Header name", "3"), ("Header value", "4\\r")):
            browser.append(label, text)
        browser.click("Write")
        browser.see("Written to partition 0")
        edited = self.stored()[-1]
        self.assertEqual((edited["key"], edited["value"]), ("k\r1", "a\r\nb\rc\nC:\\r\x002\r\n"))
        self.assertEqual(edited["headers"], [{"key": "two\nlines3", "value": "first\nsecond4\\r"}, headers[1]])

    def test_control_characters_are_shown_as_escape_sequences(self):
        self.create_topic()
        self.produce({"key": "\x00\x00\x00\x07", "value": "\x1b[31mred\x7f\x85"}, "\ufeffa\rb")
        browser = self.open_records(raw=1)
        browser.see_column(KEY, ["null", r"\x00\x00\x00\x07"])
        browser.see_column(VALUE, [r"\ufeffa\rb", r"\x1b[31mred\x7f\u0085"])
        browser.click("0")
        browser.see("000000  00 00 00 07")

    def test_a_long_header_is_shown_whole(self):
        error = "Traceback:\n" + "  in a function with a long name\n" * 20 + "x" * 300 + " ValueError: the cause"
        self.create_topic()
        self.produce({"value": "job", "headers": [{"key": "flotilla-error", "value": error}, {"key": "n" * 200, "value": "v"}]})
        browser = self.open_records(record="0:0")
        browser.see_column(1, [error, "v"])
        clipped = "return [...document.querySelectorAll('dialog :is(td, pre, .table-scroll)')].some((e) => e.scrollWidth > e.clientWidth)"
        self.assertFalse(browser.run(clipped))

    def test_right_to_left_text_does_not_reorder_its_neighbours(self):
        self.create_topic()
        self.produce({"key": "a\u202eone two", "value": '{"שלום עולם":1234,"مرحبا":5678}'})
        browser = self.open_records()
        browser.see_column(KEY, [r"a\u202eone two"])
        drawn = ["one", "two", "עולם", "שלום", "1234", "مرحبا", "5678"]
        self.assertEqual(browser.left_to_right("tbody", *sorted(drawn)), drawn)
        browser.click("0")
        browser.see("flotilla consume")
        self.assertEqual(browser.left_to_right(".json", "1234", "שלום"), ["שלום", "1234"])
        self.flotilla("kv", "put", "/bidi/\u202etxt.exe", "v")
        self.open("keys?prefix=/bidi").see_column(0, [r"/bidi/\u202etxt.exe"])

    def test_times_name_their_zone(self):
        self.create_topic()
        self.produce({"value": "winter", "timestamp_ms": 1_700_000_000_000}, {"value": "summer", "timestamp_ms": 1_720_000_000_000})
        self.commit(self.topic, 0)
        self.addCleanup(self.browser.set_time_zone, "")
        self.browser.set_time_zone("America/St_Johns")
        browser = self.open_records(**{"order": "oldest", "from": "2023-11-14T22:00:00"})
        browser.see_column(0, ["2023-11-14 18:43:20.000 UTC-03:30", "2024-07-03 07:16:40.000 UTC-02:30"])
        self.assertEqual(browser.value("Time"), "2023-11-14T18:30")
        self.assertIn("UTC-03:30", browser.run("return document.querySelector('.toolbar').innerText"))
        browser.set_time_zone("Asia/Tokyo")
        self.open(f"groups/{self.topic}").click("Reset offsets")
        browser.choose("Reset to", "A time")
        browser.see("UTC+09:00")

    def test_fifty_records_of_one_mebibyte_are_cut_and_can_be_downloaded(self):
        value = "0123456789abcdef" * 65536
        self.create_topic(config={"record_bytes_max": str(2 << 20)})
        for _ in range(50):
            self.produce(value)
        browser = self.open_records()
        browser.see_column(OFFSET, [str(offset) for offset in range(49, -1, -1)])
        browser.click("0")
        browser.see("The first 16 KiB of 1 MiB")
        self.assertLess(len(browser.text()), 50_000)
        browser.click("Download value")
        file = self.downloads / f"{self.topic}-0-0.value"
        wait_until("the value is downloaded", lambda: file.exists() and file.read_text() == value)
        self.write_again()
        self.assertTrue(self.stored()[50]["value"] == value)

    def test_positions_and_pages_have_links(self):
        self.create_topic()
        self.produce(*({"value": f"v{number}", "timestamp_ms": 1_700_000_000_000 + 1000 * number} for number in range(70)))
        browser = self.open_records()
        browser.click("Load older")
        browser.see_column(OFFSET, [str(offset) for offset in range(69, -1, -1)])
        browser.choose("Start", "From an offset")
        browser.fill("Offset", "68" + Keys.ENTER)
        browser.see_column(VALUE, ["v68", "v69"])
        browser.open(browser.driver.current_url)
        browser.see_column(VALUE, ["v68", "v69"])
        self.open_records(**{"order": "oldest", "from": "2023-11-14T22:14:27Z"}).see_column(VALUE, ["v67", "v68", "v69"])

    def test_key_lookup_in_both_kinds_of_topics(self):
        key = "a/../b %2F+c&d#e"
        for cleanup, values in (("compact", ["new"]), ("delete", ["new", "old"])):
            self.topic = f"prices.{cleanup}"
            self.create_topic(3, config={"cleanup": cleanup})
            self.produce({"key": key, "value": "old"}, {"key": key + "x", "value": "other"}, {"key": key, "value": "new"})
            browser = self.open_records()
            browser.choose("Search in", "Exact key")
            browser.fill("Look up a key", key + Keys.ENTER)
            browser.see_column(VALUE, values)
            browser.open(browser.driver.current_url)
            browser.see_column(VALUE, values)

    def test_searching_stopped_failed_and_nothing_found_look_different(self):
        self.create_topic()
        self.produce("hay")
        gateway = self.extra_gateway({"http": {"listen": f"127.0.0.1:{free_ports(1)[0]}"}})
        browser = self.open(f"topics/{self.topic}", gateway)
        browser.see_column(VALUE, ["hay"])
        self.nodes[0].pause()
        try:
            browser.fill("Search records", "needle" + Keys.ENTER)
            browser.see("Searching…")
            browser.click("Stop")
            browser.see("Search stopped")
        finally:
            self.nodes[0].resume()
        gateway.stop()
        browser.see(STALE)
        browser.click("Continue")
        browser.see("The request failed")
        self.assertNotIn("No record matches", browser.text())
        gateway.start()
        browser.see_no(STALE)
        browser.click("Try again")
        browser.see("Search complete", "No record matches")

    def test_the_tail_waits_for_records_only_once_it_is_connected(self):
        self.create_topic()
        self.produce("old")
        gateway = self.extra_gateway({"http": {"listen": f"127.0.0.1:{free_ports(1)[0]}"}})
        browser = self.open(f"topics/{self.topic}", gateway)
        browser.see_column(VALUE, ["old"])
        gateway.pause()
        try:
            browser.click("Live tail")
            browser.see("Connecting…")
            self.assertNotIn("Waiting for new records", browser.text())
        finally:
            gateway.resume()
        browser.see("Waiting for new records")

    def test_the_tail_resumes_without_gaps_or_duplicates(self):
        self.create_topic()
        gateway = self.extra_gateway({"http": {"listen": f"127.0.0.1:{free_ports(1)[0]}"}})
        browser = self.open(f"topics/{self.topic}?live=1", gateway)
        browser.see("Waiting for new records")
        self.produce("before")
        browser.see("1 new record")
        gateway.stop()
        browser.see("Reconnecting…")
        self.produce("while down")
        gateway.start()
        browser.see("2 new records")
        browser.see_no(STALE)
        browser.click("Live tail")
        self.produce("while paused")
        browser.click("Live tail")
        browser.see_column(VALUE, ["while paused", "while down", "before"])
        self.produce(*map(str, range(1000)))
        browser.see_column(VALUE, [str(number) for number in range(999, 799, -1)])


if __name__ == "__main__":
    main()
