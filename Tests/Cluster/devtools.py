"""One tab of Chromium, driven by the DevTools protocol.

WebDriver would make dozens of these commands of each click, and cost more than the page.
"""

import itertools
import json
import os
import shutil
import socket
import subprocess
import tempfile

from cluster import SECONDS

# Chromium's engine without the browser around it, where the distribution has it.
SHELL = "/usr/lib/chromium/chromium-headless-shell"
ARGUMENTS = [
    "--headless", "--disable-gpu", "--disable-dev-shm-usage", "--hide-scrollbars", "--lang=en-US",
    "--remote-debugging-pipe", "--allow-pre-commit-input", "--password-store=basic",
    # It talks to loopback and to nothing else.
    "--disable-background-networking", "--disable-component-update", "--disable-sync",
    "--no-first-run", "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
    # Chromium's own interface and spare processes would double the cost of its start.
    "--disable-extensions", "--disable-software-rasterizer", "--enable-automation",
    "--disable-features=InitialWebUI,PreloadTopChromeWebUI,SpareRendererForSitePerProcess,"
    "WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,WebUIOmniboxPopup,WebUIReloadButton",
    # An animation has the processor draw 60 frames a second.
    "--force-prefers-reduced-motion", "--disable-smooth-scrolling",
]


def command():
    has_shell = os.path.exists(SHELL)
    program = SHELL if has_shell else shutil.which("chromium")
    assert program, "chromium is not installed; run scripts/setup --all-tests"
    if os.getuid() != 0:
        return [program, *ARGUMENTS]
    # Chromium does not start as root with its sandbox. Without one, the shell needs no other
    # process, which is cheaper and leaves no orphan whose processor time nobody counts.
    alone = ["--no-zygote", "--single-process"] if has_shell else []
    return [program, *ARGUMENTS, "--no-sandbox", *alone]


class Tab:
    def __init__(self):
        # The errors and warnings of its console, and the addresses that it has asked for.
        self.complaints, self.requests = [], []
        self.numbers, self.unread, self.session = itertools.count(1), b"", {}
        self.is_loaded = False
        self.profile = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        self.socket, theirs = socket.socketpair()
        self.socket.settimeout(2 * SECONDS)
        with theirs:
            # It reads commands from descriptor 3, and answers on 4.
            self.process = subprocess.Popen(
                ["sh", "-c", 'exec "$@" 3<&0 4<&0 </dev/null', "sh", *command(),
                 f"--user-data-dir={self.profile.name}"], stdin=theirs)
        target = self.devtools("Target.createTarget", url="about:blank")
        self.session = self.devtools("Target.attachToTarget", **target, flatten=True)
        for domain in ["Page", "Runtime", "Log"]:
            self.devtools(f"{domain}.enable")
        self.devtools("Emulation.setFocusEmulationEnabled", enabled=True)

    def close(self):
        self.process.terminate()
        self.process.wait(SECONDS)
        self.socket.close()
        self.profile.cleanup()

    def receive(self):
        while b"\0" not in self.unread:
            received = self.socket.recv(1 << 16)
            assert received, "Chromium has ended"
            self.unread += received
        text, _, self.unread = self.unread.partition(b"\0")
        message = json.loads(text)
        match message.get("method"), message.get("params"):
            case "Page.loadEventFired", _:
                self.is_loaded = True
            case "Network.requestWillBeSent", {"request": {"url": url}}:
                self.requests.append(url)
            case "Log.entryAdded", {"entry": {"level": "error" | "warning", "text": text}}:
                self.complaints.append(text)
            case "Runtime.consoleAPICalled", {"type": "error" | "warning" | "assert", "args": said}:
                self.complaints.append(str(said))
            case "Runtime.exceptionThrown", {"exceptionDetails": details}:
                self.complaints.append(str(details))
        return message

    def devtools(self, method, **parameters):
        number = next(self.numbers)
        sent = {"id": number, "method": method, "params": parameters, **self.session}
        self.socket.sendall(json.dumps(sent).encode() + b"\0")
        while (answer := self.receive()).get("id") != number:
            pass
        assert "result" in answer, (method, answer)
        return answer["result"]

    def run(self, script, *arguments, frame=None):
        """The script is the body of an async function."""
        world = self.devtools("Page.createIsolatedWorld", frameId=frame) if frame else None
        answer = self.devtools(
            "Runtime.evaluate", awaitPromise=True, returnByValue=True,
            expression=f"(async function () {{ {script} }})(...{json.dumps(arguments)})",
            **({"contextId": world["executionContextId"]} if world else {}))
        assert "exceptionDetails" not in answer, answer["exceptionDetails"]
        return answer["result"].get("value")

    def frames(self):
        tree = self.devtools("Page.getFrameTree")["frameTree"]
        return [child["frame"]["id"] for child in tree["childFrames"]]

    def navigate(self, url):
        self.is_loaded = False
        answer = self.devtools("Page.navigate", url=url)
        assert not answer.get("errorText"), answer
        # Only another fragment loads nothing.
        while "loaderId" in answer and not self.is_loaded:
            self.receive()

    def refresh(self):
        self.is_loaded = False
        self.devtools("Page.reload")
        while not self.is_loaded:
            self.receive()
