"""Debian's Chromium without a window, driven as a user would, with a record of what went wrong."""

import base64
import re

from broker import ROOT
from cluster import NotServed, eventually
from devtools import Tab
from sizes import sized

SCREENSHOTS = ROOT / ".build/console-screenshots"
DESKTOP, PHONE = (1280, 800), (375, 740)
CONTROLS = "a, button, input, select, textarea, [tabindex='0']"
# A control's name, as a screen reader would say it.
LABEL = """const label = (one) => one.getAttribute("aria-label")
    || (one.labels && one.labels.length ? one.labels[0].firstChild : one).textContent.trim();"""
NEXT_CHANGE = """await new Promise((done) => {
    const observer = new MutationObserver(() => done(observer.disconnect()));
    observer.observe(document, {subtree: true, childList: true, characterData: true});
    setTimeout(() => done(observer.disconnect()), 200);
});"""
USABLE = "one.checkVisibility({visibilityProperty: true, opacityProperty: true}) && !one.disabled"
# The middle of a control, unless something covers it. A page that moves before the click arrives
# must not take it for a click on something else.
AIM = """one.scrollIntoView({block: "nearest", inline: "nearest"});
    const [box] = one.getClientRects();
    const [x, y] = [box.x + box.width / 2, box.y + box.height / 2];
    if (!one.contains(document.elementFromPoint(x, y))) return null;
    window.aim = {one, isHit: false};
    window.guard ??= (event) => {
        aim.isHit = aim.one.contains(event.target);
        if (aim.isHit) return;
        event.preventDefault();
        event.stopPropagation();
    };
    addEventListener("click", guard, {capture: true, once: true});
    return {x, y};"""


class Keys:
    """Each is one character, so that it can be appended to a text."""

    TAB, ENTER, ESCAPE, DELETE, ARROW_LEFT = "\t", "\r", "\x1b", "\x7f", "\ue000"


NAMED_KEYS = {Keys.TAB: ("Tab", 9), Keys.ENTER: ("Enter", 13), Keys.ESCAPE: ("Escape", 27),
              Keys.DELETE: ("Delete", 46), Keys.ARROW_LEFT: ("ArrowLeft", 37)}
SHIFT = 8


class Browser(Tab):
    def __init__(self):
        super().__init__()
        self.origins = set()
        self.reset()

    def reset(self):
        """As if it had never been anywhere."""
        self.leave()
        self.devtools("Network.disable")
        self.devtools("Network.clearBrowserCookies")
        for origin in self.origins:
            self.devtools("Storage.clearDataForOrigin", origin=origin, storageTypes="local_storage")
        self.origins.clear()
        self.resize(DESKTOP)
        self.prefer("light")
        self.errors()
        self.requests.clear()

    def record_requests(self):
        """Until the next reset, the address of each is added to `requests`."""
        self.devtools("Network.enable", maxTotalBufferSize=0, maxResourceBufferSize=0)

    def resize(self, size, is_drawn=False):
        """The page is laid out in full, but drawing more than a corner would be a third dearer."""
        self.size = size
        corner = {"viewport": {"x": 0, "y": 0, "width": 1, "height": 1, "scale": 1}}
        self.devtools("Emulation.setDeviceMetricsOverride", width=size[0], height=size[1],
                      deviceScaleFactor=1, mobile=False, **({} if is_drawn else corner))
        # A page hears of its new size with the next frame.
        self.run("do await new Promise(requestAnimationFrame); while (innerWidth !== arguments[0])",
                 size[0])

    def prefer(self, scheme):
        self.devtools("Emulation.setEmulatedMedia",
                      features=[{"name": "prefers-color-scheme", "value": scheme}])

    def open(self, address, page=""):
        self.origins.add(f"http://{address}")
        self.navigate(f"http://{address}/#/{page}")

    def leave(self):
        self.navigate("about:blank")

    def go(self, page):
        """Another page of the console, without loading it again."""
        self.run("""const [hash] = arguments;
            if (location.hash !== hash) await new Promise((done) => {
                addEventListener("hashchange", () => done(), {once: true});
                location.hash = hash;
            });""", f"#/{page}")

    # What it shows

    def until(self, condition, what):
        """As `eventually`, but it looks again only when the page changes, or after 200 ms."""

        def look():
            found = None
            try:
                return (found := condition())
            finally:
                if not found:
                    self.run(NEXT_CHANGE)

        return eventually(look, what)

    def texts(self, selector, frame=None):
        return self.run("return [...document.querySelectorAll(arguments[0])]"
                        ".map((one) => one.textContent)", selector, frame=frame)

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
        self.resize(self.size, is_drawn=True)
        path.write_bytes(base64.b64decode(self.devtools("Page.captureScreenshot")["data"]))
        self.resize(self.size)

    # The pointer

    def try_control(self, label, script, *arguments):
        """Runs the script with the control as `one`, if it is there and nothing is loading."""
        return self.run(f"""{LABEL}
            const one = [...(document.querySelector("dialog[open]") || document)
                .querySelectorAll(arguments[0])].find((one) => label(one) === arguments[1]);
            if (!one || document.querySelector(".loading")) return null;
            {script}""", CONTROLS, label, *arguments)

    def control(self, label, expression="one.tagName"):
        """Waits for the control, and evaluates the expression with it as `one`."""
        return self.until(lambda: self.try_control(label, f"return [{expression}]"),
                          f"there is a control {label!r}")[0]

    def is_displayed(self, label):
        return self.control(label, "one.checkVisibility({visibilityProperty: true})")

    def click(self, label):
        def clicked():
            if not (point := self.try_control(label, f"if (!({USABLE})) return null; {AIM}")):
                return False
            for kind in ["mousePressed", "mouseReleased"]:
                self.devtools("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1,
                              **point)
            # A link changes the page in a later task.
            return self.run("await new Promise((done) => setTimeout(done)); return aim.isHit")

        self.until(clicked, f"{label!r} can be clicked")

    def use(self, label, script, *arguments):
        self.until(lambda: self.try_control(
            label, f"if (!({USABLE})) return null; one.focus(); {script}; return true", *arguments),
            f"{label!r} can be used")

    def fill(self, label, text):
        """Replaces its text at once, as pasting does; a final Enter is pressed."""
        self.use(label, "one.select()")
        if pasted := text.removesuffix(Keys.ENTER):
            self.devtools("Input.insertText", text=pasted)
        self.press(text.removeprefix(pasted) if pasted else Keys.DELETE + text)

    def choose(self, label, option):
        self.use(label, """const option = [...one.options].find((each) =>
                each.textContent === arguments[2] && !each.disabled);
            if (!option) return null;
            if (option.selected) return true;
            option.selected = true;
            for (const type of ["input", "change"])
                one.dispatchEvent(new Event(type, {bubbles: true}))""", option)

    def log_in(self, address, user, password, page=""):
        self.open(address, page)
        self.fill("User", user)
        self.fill("Password", password + Keys.ENTER)
        self.wait(f"User:{user}", within=".account")

    def start_tail(self):
        """Returns once the node has named the end, behind which the tail misses no record."""
        self.run("performance.clearResourceTimings()")
        self.click("Live tail")
        self.wait("Waiting for messages")
        self.until(lambda: self.run("""return performance.getEntriesByType("resource")
            .some((one) => one.name.includes("from=end"))"""), "the tail has begun")

    # The keyboard

    def press(self, *keys, modifiers=0):
        for key in "".join(keys):
            name, code = NAMED_KEYS.get(key, (key, 0))
            text = key if key in (name, Keys.ENTER) else ""
            for kind in ["keyDown", "keyUp"]:
                self.devtools("Input.dispatchKeyEvent", type=kind, key=name, text=text,
                              windowsVirtualKeyCode=code, modifiers=modifiers)

    def tab_back(self):
        self.press(Keys.TAB, modifiers=SHIFT)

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
        # What the page has reported arrives before this answer.
        self.run("")
        texts, self.complaints = self.complaints, []
        return [int(found[1]) if (found := re.search(r"with a status of (\d+)", text)) else text
                for text in texts]


def inspect(browser, name):
    """The page fits a desktop and a phone, and every control has a name."""
    assert browser.unlabelled() == []
    for device, size in [("phone", PHONE), ("desktop", DESKTOP)]:
        browser.resize(size)
        # Only people look at these, and drawing one costs more than the checks.
        if sized(False, full=True):
            browser.screenshot(SCREENSHOTS / f"{name}-{device}.png")
        assert browser.overflowing() == [], f"{name} on a {device}"
