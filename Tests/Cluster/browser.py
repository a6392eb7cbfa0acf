"""Debian's Chromium without a window, driven as a user would, with a record of what went wrong."""

import json
import os
import re
import shutil

from selenium import webdriver
from selenium.webdriver import ActionChains, Keys
from selenium.webdriver.common.by import By

from broker import ROOT
from cluster import NotServed, eventually
from ports import free_port
from sizes import sized

SCREENSHOTS = ROOT / ".build/console-screenshots"
# Chromium's engine without the browser around it, where the distribution has it.
SHELL = "/usr/lib/chromium/chromium-headless-shell"
DESKTOP, PHONE = (1280, 800), (375, 740)
ARGUMENTS = [
    "--headless", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars", "--lang=en-US",
    # It talks to loopback and to nothing else.
    "--disable-background-networking", "--disable-component-update", "--disable-sync",
    "--no-first-run", "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
    # Chromium's own interface and spare processes would double the cost of its start.
    "--disable-extensions", "--disable-software-rasterizer",
    "--disable-features=InitialWebUI,PreloadTopChromeWebUI,SpareRendererForSitePerProcess,"
    "WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,WebUIOmniboxPopup,WebUIReloadButton",
    # An animation has the processor draw 60 frames a second.
    "--force-prefers-reduced-motion", "--disable-smooth-scrolling",
]
CONTROLS = "a, button, input, select, textarea, [tabindex='0']"
# A control's name, as a screen reader would say it.
LABEL = """const label = (one) => one.getAttribute("aria-label")
    || (one.labels && one.labels.length ? one.labels[0].firstChild : one).textContent.trim();"""
NEXT_CHANGE = """const [done] = arguments;
const observer = new MutationObserver(() => done(observer.disconnect()));
observer.observe(document, {subtree: true, childList: true, characterData: true});
setTimeout(() => done(observer.disconnect()), 200);"""


def program(name):
    path = shutil.which(name)
    assert path, f"{name} is not installed; run scripts/setup --all-tests"
    return path


class Browser:
    def __init__(self):
        options = webdriver.ChromeOptions()
        options.binary_location = SHELL if os.path.exists(SHELL) else program("chromium")
        # Chromium does not start as root with its sandbox.
        as_root = ["--no-sandbox"] if os.getuid() == 0 else []
        for argument in [*ARGUMENTS, *as_root]:
            options.add_argument(argument)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        options.add_experimental_option("prefs", {"credentials_enable_service": False})
        # With the driver's path given, Selenium downloads nothing.
        service = webdriver.ChromeService(program("chromedriver"), port=free_port())
        self.driver = webdriver.Chrome(options, service)
        self.origins = set()
        self.reset()

    def close(self):
        self.driver.quit()

    def reset(self):
        """As if it had never been anywhere."""
        self.driver.get("about:blank")
        self.devtools("Network.clearBrowserCookies")
        for origin in self.origins:
            self.devtools("Storage.clearDataForOrigin", origin=origin, storageTypes="local_storage")
        self.origins.clear()
        self.resize(DESKTOP)
        self.prefer("light")
        self.errors()
        self.requests()

    def devtools(self, command, **parameters):
        return self.driver.execute_cdp_cmd(command, parameters)

    def resize(self, size, scale=1):
        self.devtools("Emulation.setDeviceMetricsOverride", width=size[0], height=size[1],
                      deviceScaleFactor=scale, mobile=False)

    def prefer(self, scheme):
        self.devtools("Emulation.setEmulatedMedia",
                      features=[{"name": "prefers-color-scheme", "value": scheme}])

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def open(self, address, page=""):
        self.origins.add(f"http://{address}")
        self.driver.get(f"http://{address}/#/{page}")

    def go(self, page):
        """Another page of the console, without loading it again."""
        self.driver.execute_async_script("""const [hash, done] = arguments;
            if (location.hash === hash) done();
            addEventListener("hashchange", () => done(), {once: true});
            location.hash = hash;""", f"#/{page}")

    # What it shows

    def until(self, condition, what):
        """As `eventually`, but it looks again only when the page changes, or after 200 ms."""

        def look():
            found = None
            try:
                return (found := condition())
            finally:
                if not found:
                    self.driver.execute_async_script(NEXT_CHANGE)

        return eventually(look, what)

    def texts(self, selector):
        return self.run("return [...document.querySelectorAll(arguments[0])]"
                        ".map((one) => one.textContent)", selector)

    def wait(self, *texts, within="body"):
        """Until all of these are shown, and nothing is loading."""

        def shown():
            text = " ".join(self.texts(within))
            if self.texts(".loading") or not text or not all(one in text for one in texts):
                raise NotServed(f"it shows {text or self.texts('body')!r}")
            return True

        self.until(shown, f"{within} shows {texts}")

    def rows(self, table):
        """The rows of the table with this label, each as its cells by column."""
        return self.run("""return [...document.querySelectorAll(arguments[0])].map((row) =>
            Object.fromEntries([...row.cells].map((one) => [one.dataset.label, one.textContent])))
            """, f"table[aria-label='{table}'] tbody tr")

    def wait_column(self, table, column, expected):
        def shown():
            if (found := [row[column] for row in self.rows(table)]) != expected:
                raise NotServed(f"it is {found}")
            return True

        self.until(shown, f"{column} of {table} is {expected}")

    def overflowing(self):
        """What would have to be scrolled sideways."""
        return self.run("""return [...document.querySelectorAll("html, .table, dialog .body, pre")]
            .filter((one) => one.scrollWidth > one.clientWidth)
            .map((one) => `${one.tagName}.${one.className}: ${one.scrollWidth} px`)""")

    def labels(self):
        return self.run(f"{LABEL} return [...document.querySelectorAll(arguments[0])].map(label)",
                        CONTROLS)

    def unlabelled(self):
        return self.run(f"""{LABEL} return [...document.querySelectorAll(arguments[0])]
            .filter((one) => !label(one)).map((one) => one.outerHTML)""", CONTROLS)

    def screenshot(self, path):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(self.driver.get_screenshot_as_png())

    # The pointer

    def control(self, label):
        return self.until(lambda: self.run(f"""{LABEL}
            return [...(document.querySelector("dialog[open]") || document)
                .querySelectorAll(arguments[0])].find((one) => label(one) === arguments[1])""",
            CONTROLS, label), f"there is a control {label!r}")

    def click(self, label):
        self.control(label).click()

    def fill(self, label, text):
        self.control(label).send_keys(Keys.CONTROL, "a", Keys.NULL, text or Keys.DELETE)

    def choose(self, label, option):
        self.control(label).find_element(By.XPATH, f"option[.='{option}']").click()

    def log_in(self, address, user, password, page=""):
        self.open(address, page)
        self.fill("User", user)
        self.fill("Password", password + Keys.ENTER)
        self.wait(f"User:{user}", within=".account")

    # The keyboard

    def press(self, *keys):
        ActionChains(self.driver).send_keys(*keys).perform()

    def tab_back(self):
        ActionChains(self.driver).key_down(Keys.SHIFT).send_keys(Keys.TAB).key_up(
            Keys.SHIFT).perform()

    def focused(self):
        return self.run(f"{LABEL} return label(document.activeElement)")

    def tab_to(self, label):
        """Presses Tab until the control has the focus, which must be visible."""
        self.control(label)
        for _ in range(80):
            self.press(Keys.TAB)
            if self.focused() == label:
                outline = self.run("return getComputedStyle(document.activeElement).outlineStyle")
                assert outline != "none", f"the focus on {label!r} cannot be seen"
                return
        raise AssertionError(f"Tab does not reach {label!r}")

    # What happened since the last call

    def errors(self):
        """The errors and warnings in its console; a failed request as its status."""
        return [
            int(found[1]) if (found := re.search(r"with a status of (\d+)", text)) else text
            for entry in self.driver.get_log("browser")
            if entry["level"] in ("SEVERE", "WARNING") and (text := entry["message"])
        ]

    def requests(self):
        log = self.driver.get_log("performance")
        events = (json.loads(entry["message"])["message"] for entry in log)
        return [event["params"]["request"]["url"] for event in events
                if event["method"] == "Network.requestWillBeSent"]


def inspect(browser, name):
    """The page fits a desktop and a phone, and every control has a name."""
    assert browser.unlabelled() == []
    for device, size in [("phone", PHONE), ("desktop", DESKTOP)]:
        browser.resize(size)
        # Only people look at these, and drawing one costs more than the checks.
        if sized(False, full=True):
            browser.screenshot(SCREENSHOTS / f"{name}-{device}.png")
        assert browser.overflowing() == [], f"{name} on a {device}"
