// What fills a node's disks: the parts of each, and the largest topics.

import { h } from "../dom.js";
import * as format from "../format.js";
import { badge, bar, fullness, muted, name, placeholder, topicLink } from "../parts.js";
import { address } from "../visit.js";

/** The most that a node lists. */
export const MAX_TOPICS = 1000;
const METADATA_TOPIC = "__chronik_metadata";

/** @type {[keyof Api.DiskUsage["parts"], string, import("../dom.js").Child][]} */
const PARTS = [
    ["records", "Records", "In the topics' segments."],
    ["undo", "Kept for undo",
        ["Deleted data that you can ", h("a", { href: address("undo") }, "purge"), "."]],
    ["held_jobs", "Held jobs", "Kept only until a queue settles them."],
    ["overhead", "Overhead", "Indexes, spare and incoming files."],
    ["wal", "Write-ahead log", "Includes the newest records."],
    ["quarantine", "Quarantine", "Unusable files, for you to delete."],
    ["tables", "Tables", "Iceberg tables in the data directory."],
    ["other", "Not Chronik's data", "Other files, and the file system."],
];

/** @param {Api.DiskUsage} disk @param {number} position Only the first has topics. */
function diskView(disk, position) {
    const { path, parts, used_bytes: used, free_bytes: free, total_bytes: total } = disk;
    const listed = PARTS.filter(
        ([part]) => (position === 0 && part !== "tables") || parts[part] > 0);
    const width = (/** @type {number} */ bytes) => `${100 * bytes / (total || 1)}%`;
    const blocks = PARTS.map(([part], index) => h("rect", {
        "data-part": part, height: "100%", width: width(parts[part]),
        x: width(format.sum(PARTS.slice(0, index), ([earlier]) => parts[earlier])),
    }));
    /** @param {string} part @param {string} title @param {number} bytes
     * @param {import("../dom.js").Child} text */
    const entry = (part, title, bytes, text) => h("div", { "data-part": part },
        h("dt", {}, title), h("dd", {}, h("b", {}, format.bytes(bytes)), h("small", {}, text)));
    return h("section.usage", { key: path, "aria-label": `The disk of ${path}` },
        h("header", {},
            h("h2", {}, `${format.bytes(used)} of ${format.bytes(total)} used`,
                total > 0 && badge(format.percent(used / total), fullness(used / total))),
            h("code.muted", {}, path)),
        h("svg", { "aria-hidden": "true" }, blocks),
        h("dl", {}, listed.map(([part, title, text]) => entry(part, title, parts[part], text)),
            entry("free", "Free", free, "What the node can still write.")));
}

/** @param {Api.NodeUsage} usage @param {import("../table.js").Listing} listing */
function topicsView({ topics, unlisted_bytes: unlisted, measured_ms: time }, listing) {
    const found = topics.filter(
        (one) => one.name.toLowerCase().includes(listing.search.toLowerCase()));
    /** @returns {import("../table.js").Column<Api.TopicUsage>} */
    const column = (/** @type {keyof Api.TopicUsage["parts"]} */ part) => ({
        title: format.words(part), kind: "number",
        cell: ({ parts }) => (parts[part] > 0 ? format.bytes(parts[part]) : muted("0 B")),
    });
    return [
        listing.view(listing.slice(found), found.length, (one) => one.name, [
            {
                title: "Topic",
                cell: (one) => [
                    one.deleted || one.name === METADATA_TOPIC
                        ? name(one.name) : topicLink(one.name),
                    one.deleted && [" ", badge("Deleted", "warning")]],
            },
            {
                title: "On this node", kind: "number",
                cell: (one) => [format.bytes(one.bytes), bar(one.bytes / topics[0].bytes)],
            },
            column("records"), column("undo"), column("held_jobs"), column("overhead"),
        ], "A topic appears here once its records have moved on from the write-ahead log."),
        h("div.pager", {}, h("span", {}, `Measured at ${format.clock(time)}. `,
            "A topic's newest records count under the write-ahead log.", unlisted > 0
            && ` Another ${format.bytes(unlisted)} are in topics that you may not see, or that are `
            + `not among the ${format.count(MAX_TOPICS)} largest.`)),
    ];
}

/** @param {Api.Usage["nodes"][number]} node @param {import("../table.js").Listing} listing */
export function usageView({ id, usage, error }, listing) {
    if (!usage) return placeholder("warning", "The usage is unknown", `Node ${id}: ${error}.`);
    return [usage.disks.map(diskView), topicsView(usage, listing)];
}
