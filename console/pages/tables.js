// The Iceberg tables of topics: their list, one table, and the section on a topic's page.

import { request } from "../api.js";
import { openChange } from "../change.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import {
    action, badge, card, heading, muted, name, notice, show, tiles, topicLink, withCommands,
} from "../parts.js";
import { Listing, table } from "../table.js";
import { address } from "../visit.js";

/** @type {Record<Api.Table["state"], import("../parts.js").Tone>} */
const TONES = {
    on_time: "good", starting: "info", overdue: "warning", stalled: "bad", unknown: "warning",
    disabled: "neutral",
};

const tableLink = (/** @type {Api.Table} */ one) =>
    h("a", { href: address("tables", one.topic) }, name(one.name));

const badges = (/** @type {Api.Table} */ one) => [
    badge(format.words(one.state), TONES[one.state]),
    one.gap_count > 0 && badge(format.plural(one.gap_count, "gap"), "warning"),
];

const stall = (/** @type {Api.Table} */ one) =>
    one.stall_reason !== null &&
    notice("bad", ["The table waits: ", withCommands(one.stall_reason)]);

/** @type {import("../table.js").Column<Api.Table>[]} */
const COLUMNS = [
    { title: "Table", cell: tableLink },
    { title: "State", cell: badges },
    { title: "Lag", kind: "number", cell: (one) => format.count(one.lag) },
    { title: "Rows", kind: "number", cell: (one) => format.count(one.rows) },
    { title: "Error rows", kind: "number", cell: (one) => format.count(one.error_rows) },
    { title: "Size", kind: "number", cell: (one) => format.bytes(one.bytes) },
    { title: "Last commit", cell: (one) => format.dateTime(one.committed_ms) },
];

/** @type {import("../visit.js").Page} */
export function tablesPage(visit) {
    const listing = new Listing(visit, "tables");
    const list = visit.watch(() => request("GET tables", listing.range));
    const advice = ["Set ", h("code", {}, "iceberg.mode=key_value"), " on a topic."];
    return () => [
        heading("Tables", "Topics that are also Iceberg tables.", listing.searchField()),
        show(list, ({ tables, total }) => h("section.card", {},
            listing.view(tables, total, (one) => one.topic, COLUMNS, advice))),
    ];
}

/** @type {import("../table.js").Column<Api.TableDetails["partitions"][number]>[]} */
const POSITION_COLUMNS = [
    { title: "Partition", cell: (one) => `Partition ${one.partition}` },
    { title: "First offset", kind: "number", cell: (one) => one.first_offset || format.UNKNOWN },
    { title: "Next offset", kind: "number", cell: (one) => one.next_offset || format.UNKNOWN },
    { title: "Lag", kind: "number", cell: (one) => format.count(one.lag) },
];

/** @type {import("../visit.js").Page} */
export function tablePage(visit, topic) {
    const details = visit.watch(() => request("GET table", { topic }));
    const listing = new Listing(visit, "partitions");
    const openDelete = () => openChange({
        title: "Delete the table", operation: "POST table/delete", confirm: "Delete",
        body: () => ({ topic }), leaveTo: "tables",
    });
    return () => {
        const known = "data" in details.state ? details.state.data : null;
        return [
            heading(name(known ? known.table.name : topic),
                [h("a", { href: address("tables") }, "All tables"), known && badges(known.table)],
                known?.may_delete && action("Delete…", openDelete)),
            show(details, (data) => [
                stall(data.table), totals(data.table), source(data.table), gaps(data),
                card("Positions", listing.view(listing.slice(data.partitions),
                    data.partitions.length, (one) => one.partition, POSITION_COLUMNS, "")),
            ]),
        ];
    };
}

/** @param {Api.Table} one */
const totals = (one) => tiles([
    ["Rows", format.count(one.rows)],
    ["Error rows", format.count(one.error_rows), "with a kafka_error"],
    ["Lag", format.count(one.lag),
        one.overdue_ms ? `${format.milliseconds(one.overdue_ms)} overdue` : "unread offsets"],
    ["Size", format.bytes(one.bytes), format.plural(one.files, "file")],
    ["Version", format.count(one.version),
        one.committed_ms !== null && format.dateTime(one.committed_ms)],
]);

/** @param {Api.Table} one */
const source = (one) => card("Source", table("Source", [one], (row) => row.topic, [
    { title: "Topic", cell: (row) => topicLink(row.topic) },
    { title: "Mode", cell: (row) => name(row.mode) },
    {
        title: "Writer",
        cell: (row) => (row.writer === null ? badge("None", "bad") : `Node ${row.writer}`),
    },
    {
        title: "Location", isWide: true,
        cell: (row) => (row.location ? h("code", {}, name(row.location)) : muted(format.UNKNOWN)),
    },
]));

/** @param {Api.TableDetails} data */
const gaps = ({ gaps: listed, table: { gap_count: total } }) => total > 0 && card("Gaps",
    table("Gaps", listed, (gap) => `${gap.partition} ${gap.start_offset} ${gap.time_ms}`, [
        { title: "Gap", cell: (gap) => gap.detail },
        { title: "Recorded", cell: (gap) => format.dateTime(gap.time_ms) },
    ]),
    total > listed.length && notice("info", `These are the last ${listed.length} of ${total}.`));

/** @param {Api.TableDetails} data */
export const tableSection = ({ table: one }) => [
    stall(one), table("Table", [one], (row) => row.topic, COLUMNS),
];
