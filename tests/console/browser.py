"""Headless Chromium, driven as a user drives it: by visible text and labels. Every step waits for its element."""
import os
import shutil

from selenium import webdriver
from selenium.common import exceptions
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.select import Select

from nodes import wait_until

# An open dialog makes the rest of the page inert, so only the topmost one is searched.
SCOPE = "const scope = [...document.querySelectorAll('dialog[open]')].pop() ?? document.body;"
FIND = SCOPE + """
const [selector, name] = arguments;
const names = (element) => [element.ariaLabel, ...[element, ...(element.labels ?? [])].map((node) => node.textContent.trim())];
const usable = (element) => element.checkVisibility() && !element.disabled;
return [...scope.querySelectorAll(selector)].find((element) => usable(element) && names(element).includes(name));
"""
ROWS = SCOPE + "return [...scope.querySelectorAll('tbody tr')].map((row) => [...row.cells].map((cell) => cell.innerText.trim()))"
LEFT_EDGE = SCOPE + """
const [selector, word] = arguments;
const walker = document.createTreeWalker(scope.querySelector(selector), NodeFilter.SHOW_TEXT);
while (walker.nextNode()) {
  const node = walker.currentNode, start = node.data.indexOf(word), range = new Range();
  if (start < 0) continue;
  range.setStart(node, start);
  range.setEnd(node, start + word.length);
  return range.getBoundingClientRect().left;
}
"""
CONTROLS = "a, button, input[type=checkbox]"
RERENDERED = (exceptions.StaleElementReferenceException, exceptions.ElementClickInterceptedException)


class Browser:
    def __init__(self, downloads):
        program = shutil.which("chromedriver")
        assert program, "chromedriver is not installed; Debian's package is chromium-driver"
        options = webdriver.ChromeOptions()
        options.ignore_local_proxy_environment_variables()
        for argument in ("--headless=new", "--disable-gpu", "--disable-dev-shm-usage", "--no-proxy-server", "--window-size=1280,900",
                         "--force-prefers-reduced-motion", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"):
            options.add_argument(argument)
        if os.geteuid() == 0:  # Chromium has no sandbox for root
            options.add_argument("--no-sandbox")
        options.add_experimental_option("prefs", {"download.default_directory": str(downloads)})
        options.set_capability("goog:loggingPrefs", {"browser": "SEVERE"})
        self.driver = webdriver.Chrome(service=Service(program), options=options)

    def close(self):
        self.driver.quit()

    def open(self, address):
        """Loads the page anew, also if only the part after the # differs."""
        self.driver.get("about:blank")
        self.driver.get(address)

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def text(self):
        return self.run("return document.body.innerText")

    def see(self, *texts):
        for text in texts:
            wait_until(f"the page shows {text!r}", lambda: text in self.text())

    def see_no(self, text):
        wait_until(f"the page no longer shows {text!r}", lambda: text not in self.text())

    def rows(self):
        """The text of each table row, as a list of cells."""
        return self.run(ROWS)

    def see_column(self, index, cells):
        wait_until(f"column {index} is {cells}", lambda: [row[index] for row in self.rows()] == cells)

    def has(self, name):
        """Whether an enabled button or link has this name now."""
        return self.run(FIND, CONTROLS, name) is not None

    def click(self, name):
        self._use(CONTROLS, name, lambda element: element.click())

    def fill(self, label, text):
        self._use("input, textarea", label, lambda element: element.send_keys(Keys.CONTROL, "a", Keys.NULL, text or Keys.DELETE))

    def append(self, label, text):
        self._use("input, textarea", label, lambda element: element.send_keys(Keys.CONTROL, Keys.END, Keys.NULL, text))

    def value(self, label):
        return wait_until(f"{label!r} is shown", lambda: self.run(FIND, "input, textarea", label)).get_property("value")

    def choose(self, label, option):
        self._use("select", label, lambda element: Select(element).select_by_visible_text(option))

    def press(self, *keys):
        self.driver.switch_to.active_element.send_keys(*keys)

    def confirm(self, name, button):
        self.fill(f"Type {name} to confirm", name)
        self.click(button)

    def clipboard(self):
        self.driver.execute_cdp_cmd("Browser.grantPermissions", {"permissions": ["clipboardReadWrite", "clipboardSanitizedWrite"]})
        return self.run("return navigator.clipboard.readText()")

    def resize(self, width, height):
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)

    def set_time_zone(self, name):
        """Empty: the machine's."""
        self.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": name})

    def left_to_right(self, selector, *words):
        """The words of an element in the order in which they are drawn."""
        return sorted(words, key=lambda word: self.run(LEFT_EDGE, selector, word))

    def errors(self):
        """Uncaught exceptions and violations of the Content-Security-Policy since the last call."""
        return [entry["message"] for entry in self.driver.get_log("browser") if entry["source"] != "network"]

    def _use(self, selector, name, action):
        def done():
            element = self.run(FIND, selector, name)
            try:
                return element is not None and action(element) is None
            except RERENDERED:
                return False

        wait_until(f"{name!r} can be used", done)
