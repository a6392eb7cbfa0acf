"""The console's decoders, field filters, and the actions on one record, on one node."""

import json
import struct
import uuid

import pytest

from browser import DESKTOP, PHONE, SCREENSHOTS, Keys, inspect
from cluster import eventually
from command import Chronik
from test_console_changes import Office

pytestmark = pytest.mark.xdist_group("console-messages")

BEYOND_DOUBLE = 2**53 + 1
NOON, NOON_TEXT = 1_700_049_600_250, "2023-11-15T12:00:00.250Z"
ID = uuid.UUID("123e4567-e89b-12d3-a456-426614174000")


@pytest.fixture(scope="module")
def running(tmp_path_factory, chromium):
    office = Office(tmp_path_factory.mktemp("office"))
    try:
        office.start(chromium)
        yield office
    finally:
        chromium.reset()
        is_clean = office.cluster.close()
    assert is_clean and not office.cluster.crashes()


@pytest.fixture
def office(running):
    yield running
    assert running.browser.errors() == []


def create(office, topic, *records, **options):
    office.do("topic/create", topic=topic, **options)
    office.write(topic, *records)


def records(office, topic, **query):
    return office.admin.get(f"topics/{topic}/records", **{"from": "start"}, **query)["records"]


def long(number):
    return struct.pack(">q", number)


def zigzag(number):
    number, written = (number << 1) ^ (number >> 63), b""
    while number > 0x7f:
        number, written = number >> 7, written + bytes([number & 0x7f | 0x80])
    return written + bytes([number])


def test_each_decoder_reads_its_format_and_says_why_other_bytes_do_not_fit(office):
    message = b"\x08\x96\x01\x12\x04\x0a\x02hi\x1d\0\0\xc0\x3f\x22\x01a\x22\x01\xff"
    cases = [
        ("text", "é\0".encode(), "é\0"), ("json", b"[1, 2]", "[1, 2]"), ("hex", b"a\xff", "61ff"),
        ("int16", b"\xff\xfe", "-2"), ("int32", b"abcd", "1633837924"),
        ("int64", long(BEYOND_DOUBLE), str(BEYOND_DOUBLE)),
        ("float", struct.pack(">f", 0.1), "0.1"), ("double", struct.pack(">d", -2.5), "-2.5"),
        ("double", struct.pack(">d", float("nan")), "NaN"),
        ("uuid", ID.bytes, str(ID)), ("uuid", str(ID).upper().encode(), str(ID)),
        ("protobuf", message, '{"1":150,"2":{"1":"hi"},"3":{"int":1069547520,"float":1.5},'
                              '"4":["a",{"hex":"ff"}]}'),
        ("time_window", b"eu" + long(NOON), f'{{"key":"eu","start":"{NOON_TEXT}"}}'),
        ("window_store", long(7) + long(NOON) + bytes(4), f'{{"key":7,"start":"{NOON_TEXT}"}}'),
        ("session_window", b"eu" + long(NOON) + long(0),
         f'{{"key":"eu","start":"1970-01-01T00:00:00.000Z","end":"{NOON_TEXT}"}}'),
    ]
    create(office, "formats", *({"key": one, "value": one} for _, one, _ in cases),
           {"key": b"\xff", "value": None})
    for offset, (decoder, _, expected) in enumerate(cases):
        found = records(office, "formats", key_decoder=decoder)
        assert found[offset]["key"]["display"] == {
            "decoder": decoder, "data": expected, "truncated": False}
        assert "display" not in found[offset]["value"]
        assert ("problem" in found[-1]["key"]) == (decoder != "hex"), decoder
    found = records(office, "formats", key_decoder="schema", value_decoder="int64")
    assert "names no schema" in found[1]["key"]["problem"]
    assert found[1]["value"]["problem"] == "such a number has 8 bytes, not 6"
    assert found[1]["value"]["data"] == "[1, 2]" and found[-1]["value"] is None
    assert office.admin.status("topics/formats/records", key_decoder="long") == 400


def test_a_decoder_is_kept_in_the_address_and_applies_everywhere(office):
    browser = office.browser
    create(office, "counts", {"key": long(42), "value": struct.pack(">d", 1.5)},
           {"key": long(BEYOND_DOUBLE), "value": struct.pack(">d", 20)},
           {"key": "8 letter", "value": "no number"})
    office.show("topics/counts")
    browser.wait_column("Messages", "Key", [
        "8 letter", f"{BEYOND_DOUBLE} Not decoded 00 20 00 00 00 00 00 01",
        "42 00 00 00 00 00 00 00 2a"])
    inspect(browser, "number-keys")
    browser.fill("Fields", "key = 42" + Keys.ENTER)
    browser.wait_column("Messages", "Key", ["42 00 00 00 00 00 00 00 2a"])
    browser.choose("Key decoder", "64-bit integer")
    browser.wait_column("Messages", "Key", ["42"])
    browser.fill("Fields", "")
    browser.choose("Value decoder", "Double")
    values = ["Not decoded 6e 6f 20 6e 75 6d 62 65 72", "20.0", "1.5"]
    browser.wait_column("Messages", "Value", values)
    browser.refresh()
    browser.wait_column("Messages", "Value", values)
    inspect(browser, "decoders")
    browser.click("Partition 0, offset 2")
    browser.wait("Not decoded: such a number has 8 bytes, not 9", within="dialog")
    inspect(browser, "record-mismatch")
    browser.click("Link to this offset")
    browser.wait_column("Messages", "Value", values[:1])

    browser.fill("Fields", f"key = {BEYOND_DOUBLE} or value < 0")
    browser.start_tail()
    office.write("counts", *({"key": long(key), "value": struct.pack(">d", value)} for key, value
                             in [(BEYOND_DOUBLE - 1, 1), (BEYOND_DOUBLE, 2), (7, -3)]))
    browser.wait_column("Messages", "Key", ["7", str(BEYOND_DOUBLE)])
    browser.devtools("Browser.setDownloadBehavior", behavior="allow",
                     downloadPath=str(office.directory))
    browser.click("Download")
    path = office.directory / "counts.jsonl"
    lines = eventually(lambda: path.exists() and path.read_text(), "it is saved").splitlines()
    assert [json.loads(line)["value"]["display"]["data"] for line in lines] == ["2.0", "-3.0"]


def test_avro_times_are_shown_beside_their_numbers(office):
    fields = [
        ("at", "long", "timestamp-millis", NOON, NOON_TEXT),
        ("before", "long", "timestamp-micros", -1, "1969-12-31T23:59:59.999999Z"),
        ("local", "long", "local-timestamp-millis", 0, "1970-01-01T00:00:00"),
        ("day", "int", "date", 19_676, "2023-11-15"),
        ("opens", "int", "time-millis", 34_200_000, "09:30:00"),
        ("never", "long", "timestamp-millis", 2**63 - 1, 2**63 - 1),
        ("misdeclared", "long", "date", 5, 5),
    ]
    office.do("subject/register", subject="visits-value", type="AVRO", schema=json.dumps({
        "type": "record", "name": "Visit", "fields": [
            {"name": name, "type": {"type": kind, "logicalType": logical}}
            for name, kind, logical, _, _ in fields]}))
    named = struct.pack(">bi", 0, office.admin.get("subject", name="visits-value")["shown"]["id"])
    create(office, "visits", {"value": named + b"".join(zigzag(one[3]) for one in fields)})
    (record,) = records(office, "visits", where=f"value.at = {NOON}")
    assert json.loads(record["value"]["decoded"]["json"]["data"]) == {
        one[0]: one[3] for one in fields}
    assert json.loads(record["value"]["display"]["data"]) == {one[0]: one[4] for one in fields}
    for query in [{"filter": NOON_TEXT}, {"where": f"value.at = {NOON_TEXT}"},
                  {"where": "value.day > 2023-11-01 and value.day < 19677"}]:
        assert records(office, "visits", **query) == [record]
    for time in [NOON, NOON_TEXT]:
        assert records(office, "visits", where=f"value.at != {time}") == []
    office.show("topics/visits")
    office.browser.wait(f'"at":"{NOON_TEXT}"')
    office.browser.click("Partition 0, offset 0")
    office.browser.wait(f'"at": {NOON} ({NOON_TEXT}),', '"misdeclared": 5\n', within="dialog")
    inspect(office.browser, "record-times")
    office.browser.click("Close")


def test_filters_have_alternatives_patterns_and_quoted_names(office):
    values = {"eu-1": {"total": 5, "unit price": 2}, "us-22": {"total": 50, "a.b": "x"},
              "or": {"total": 500}, "f(x)": {"text": "a" * 200_000}}
    create(office, "sales", *({"key": key, "value": json.dumps(value)}
                              for key, value in values.items()))
    for where, expected in [
        ("key = eu-1 or value.total > 10 and value.total < 100", ["eu-1", "us-22"]),
        ("(key = eu-1 or value.total > 10) and not(value.total<100)", ["or"]),
        (r"(key matches ^(eu|us)-\d{2}$)", ["us-22"]),
        ("""value."unit price" = 2 or value.'a.b' = x""", ["eu-1", "us-22"]),
        ("key = or", ["or"]), ("key ~ x)", ["f(x)"]), ("key =~x", []),
    ]:
        assert [one["key"]["data"] for one in records(office, "sales", where=where)] == expected
    page = office.admin.get("topics/sales/records", where="value.text matches [ab]{900}")
    assert page["records"] == [] and "offset 3 is too long" in page["problems"][0]["message"]
    office.show("topics/sales")
    office.browser.fill("Fields", "key = or and (key = b" + Keys.ENTER)
    office.browser.wait("at character 14: this ( is not closed; add a )", within="[role=alert]")
    assert office.browser.errors() == [400]


@pytest.mark.parametrize("start", ["newest", "start"])
def test_a_search_goes_on_to_the_end_and_can_be_cancelled(office, start):
    browser, topic = office.browser, f"haystack-{start}"
    values = ["\0\0\0\x63\x63?", "needle", *["hay"] * 220_000, "needle"]
    create(office, topic, {"value": "first"})
    Chronik(CHRONIK_BROKERS=office.kafka["bootstrap.servers"]).run(
        "produce", topic, input="\n".join(values))
    office.show(f"topics/{topic}?tab=messages&from={start}")
    browser.wait("50 messages")
    # The requests that continue a search wait until the test lets them go.
    browser.run("""const send = fetch;
        const gate = new Promise((open) => {
            window.letGo = () => { window.fetch = send; open(); };
        });
        window.fetch = (path, options) => (/[?&](cursor|before)=/.test(path)
            ? gate.then(() => send(path, options)) : send(path, options));""")
    browser.fill("Filter", "absent" + Keys.ENTER)
    browser.wait("Searching…", "to go")
    assert 0 < browser.run("return document.querySelector('progress').value") < 1
    inspect(browser, "search-running")
    browser.click("Cancel")
    browser.wait("Search cancelled", "The rest has not been searched")
    browser.run("letGo()")
    browser.click("Scan on")
    browser.wait("No messages so far", "offset 1 is not decoded")
    browser.fill("Filter", "needle" + Keys.ENTER)
    browser.wait_column("Messages", "Value", ["needle", "needle"])


def test_the_download_is_produced_again_unless_it_is_truncated(office):
    chronik = Chronik(CHRONIK_BROKERS=office.kafka["bootstrap.servers"])
    create(office, "saved", {"key": b"", "value": None}, {"value": "\ufeffé\r\n" * 2000},
           {"key": long(7), "value": bytes(range(256)), "headers": [("a", None), ("a", b"\xff")]})
    office.do("topic/create", topic="loaded")
    office.show("topics/saved")
    office.browser.wait("3 messages")
    office.browser.devtools("Browser.setDownloadBehavior", behavior="allow",
                            downloadPath=str(office.directory))
    office.browser.click("Download")
    path = office.directory / "saved.jsonl"
    saved = eventually(lambda: path.exists() and path.read_bytes(), "it is saved")
    chronik.run("produce", "loaded", "--input", "json", input=saved)
    assert records(office, "loaded", max_bytes=20_000) == records(office, "saved", max_bytes=20_000)
    listed = "\n".join(map(json.dumps, records(office, "saved")))
    said = chronik.run("produce", "loaded", "--input", "json", input=listed, code=1).stderr
    assert "line 2 has a truncated value" in said


def test_a_record_is_copied_with_and_without_the_clipboard_api(office):
    browser, value = office.browser, '{"id": 12345678901234567890, "pad": "' + "x" * 5000 + '"}'
    create(office, "notes", {"key": b"\xff\x00", "value": value,
                             "headers": [("source", b"web"), ("flag", None)]})
    office.show("topics/notes")
    browser.click("Partition 0, offset 0")
    browser.devtools("Browser.grantPermissions",
                     permissions=["clipboardReadWrite", "clipboardSanitizedWrite"])
    browser.run("window.realClipboard = navigator.clipboard")
    for _ in ["as on localhost and HTTPS", "as on plain HTTP"]:
        for part, expected in [("key", "ff00"), ("value", value), ("headers", "source=web\nflag")]:
            browser.click(f"Copy {part}")
            browser.wait("Copied", within=f"[aria-label='Copy {part}']")
            assert browser.run("return realClipboard.readText()") == expected
        browser.run("Object.defineProperty(navigator, 'clipboard', {value: undefined})")
    inspect(browser, "record-copied")
    browser.refresh()


def test_a_record_is_sent_again_byte_for_byte(office):
    browser = office.browser
    headers = [("trace", b"\xff\0"), ("none", None), ("empty", b""), ("long", b"h" * 20_000),
               *[("same", bytes([n])) for n in range(40)]]
    stored = [(b"", bytes(range(256)) * 3_500, headers), (None, b"", None),
              (b"k", b"text", [("trace", b"\xff")])]
    create(office, "again", *({"key": key, "value": value, "headers": named or [], "partition": 0}
                              for key, value, named in stored), partitions=8)
    write = office.acl("write", ("topic", "again"))
    office.show("topics/again")
    browser.click("Partition 0, offset 0")
    assert "Send again…" not in browser.labels()
    office.do("acl/create", **write)
    office.show("topics/again")

    def send(offset, edit=lambda: None):
        browser.click(f"Partition 0, offset {offset}")
        browser.click("Send again…")
        edit()
        browser.click("Produce")
        browser.wait("of partition 0.", within="dialog")
        browser.click("Done")

    def change_the_value():
        browser.choose("Value format", "Text")
        assert browser.control("Value", "one.value") == "text"
        browser.fill("Value", "edited")
        inspect(browser, "send-again")

    send(1)
    send(2, change_the_value)
    office.do("topic/produce", topic="again", source_partition=0, source_offset="0")
    assert office.read("again", 6) == [*stored, stored[1], (b"k", b"edited", stored[2][2]),
                                       stored[0]]
    office.audited("topic/produce", "topic:again")

    def status(caller, offset):
        return caller.change("topic/produce", topic="again", source_partition=0,
                             source_offset=offset)[0]

    assert status(office.admin, "6") == status(office.admin, str(2**63 - 1)) == 404
    # Write alone must not copy, or measure, a record that its user may not read.
    office.do("acl/create", **write | {"principal": "User:guest"})
    assert status(office.caller("guest"), "0") == 403
    office.do("acl/delete", **write)
    assert status(office.caller("clerk"), "0") == 403


def test_a_record_with_too_many_headers_is_sent_again_only_with_others(office):
    most = [("h", b"")] * 10_000
    create(office, "crowded", {"value": b"a", "headers": most, "partition": 0},
           {"value": b"b", "headers": [*most, ("h", b"")], "partition": 0})
    source = {"topic": "crowded", "source_partition": 0}
    office.do("topic/produce", **source, source_offset="0")
    assert office.admin.change("topic/produce", **source, source_offset="1")[0] == 400
    office.do("topic/produce", **source, source_offset="1", headers=[{"name": "n", "value": "1"}])
    assert office.read("crowded", 4)[2:] == [(None, b"a", most), (None, b"b", [("n", b"1")])]


def test_a_tombstone_is_sent_again_only_after_its_plan(office):
    browser = office.browser
    create(office, "stock", {"key": "a", "value": None}, {"key": "a", "value": "1"},
           configuration=[{"name": "cleanup.policy", "value": "compact"}])
    office.do("acl/create", **office.acl("write", ("topic", "stock")))
    office.show("topics/stock")
    for offset, choice in [(0, "As stored"), (1, "Null")]:
        browser.click(f"Partition 0, offset {offset}")
        browser.click("Send again…")
        browser.choose("Value format", choice)
        browser.click("Produce")
        browser.wait("this tombstone deletes the records of its key", within="dialog")
        assert len(records(office, "stock")) == 2 + offset
        browser.click("Produce the tombstone")
        browser.click("Done")
    assert office.read("stock", 4)[2:] == [(b"a", None, None)] * 2


def test_a_value_in_the_list_breaks_only_between_its_words(office):
    words = ["1234567890123", "-12345.6789", "2027-01-01T10:00:00Z", str(ID), "warehouse"] * 2
    fields = {f"field_{n}": word for n, word in enumerate(words)}
    values = [json.dumps(fields, separators=(",", ":")), ",".join(words), " ".join(words)]
    create(office, "wrapped", *[{"value": value} for value in values])
    office.show("topics/wrapped")
    office.browser.wait_column("Messages", "Value", values[::-1])
    for size in [PHONE, DESKTOP]:
        office.browser.resize(size)
        # Each value as it is laid out, with a newline wherever a character is below the last.
        for shown in office.browser.run("""return [...document.querySelectorAll(".preview")].map(
            (value) => {
                const walker = document.createTreeWalker(value, NodeFilter.SHOW_TEXT);
                let [text, last, range] = ["", Infinity, new Range()];
                for (let node; node = walker.nextNode();) for (let n = 0; n < node.length; n++) {
                    range.setStart(node, n);
                    range.setEnd(node, n + 1);
                    const {top} = range.getBoundingClientRect();
                    text += (top > last + 5 ? "\\n" : "") + node.data[n];
                    last = top;
                }
                return text;
            })"""):
            assert "\n" in shown and all(shown.count(word) == 2 for word in words), shown
    inspect(office.browser, "wrapped-values")


def test_on_a_phone_a_topic_opens_on_its_first_record(office):
    browser = office.browser
    value = json.dumps({f"line-item-{n}": str(ID) for n in range(20)})
    create(office, "phones", *[{"key": "order-1", "value": value}] * 3)
    office.do("acl/create", **office.acl("all", ("topic", "phones")))
    office.show("topics/phones")
    browser.wait("line-item-9", "Delete…")
    inspect(browser, "long-values")
    browser.resize(PHONE)
    bottom = browser.run("return document.querySelector('tbody tr').getBoundingClientRect().bottom")
    assert bottom <= PHONE[1]
    assert not browser.is_displayed("Key decoder")
    browser.click("Options")
    browser.choose("Key decoder", "Hexadecimal")
    browser.wait_column("Messages", "Key", [b"order-1".hex()] * 3)
    browser.screenshot(SCREENSHOTS / "message-options-phone.png")
    browser.click("Partitions")
    browser.wait("Partition 0", "End offset")
    inspect(browser, "partitions")


def test_a_user_who_may_not_read_a_topic_gets_its_partitions(office):
    office.do("acl/delete", **office.acl("read", ("topic", "*")))
    office.do("topic/create", topic="sealed")
    office.show("topics/sealed")
    office.browser.wait("Partition 0", "End offset")
    office.do("acl/create", **office.acl("read", ("topic", "*")))
