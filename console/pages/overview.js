// Health with its reasons, totals, recent load and errors, and where to look first.

import { request } from "../api.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import {
    badge, card, groupLink, heading, icon, muted, name, placeholder, show, tiles, topicLink,
    withCommands,
} from "../parts.js";
import { Plot } from "../plot.js";
import { table } from "../table.js";
import { address } from "../visit.js";
import { topicRate } from "./history.js";

const TOP_ROWS = 5;

/** @type {import("../visit.js").Page} */
export function overviewPage(visit) {
    const overview = visit.watch(() => request("GET overview"));
    const top = /** @type {const} */ ({ order: "desc", limit: TOP_ROWS });
    const topics = visit.watch(() => request("GET topics", { sort: "rate", ...top }));
    const groups = visit.watch(() => request("GET groups", { sort: "lag", ...top }));
    /** @type {Plot<Api.Sample>[]} */
    const plots = [
        new Plot("Throughput", [
            { label: "In", value: (sample) => total(sample, sample.bytes_in_per_second) },
            { label: "Out", value: (sample) => total(sample, sample.bytes_out_per_second) },
        ], format.byteRate, 1024, visit.redraw),
        new Plot("Produce latency", [
            { label: "Median", value: (sample) => sample.produce_p50_ms },
            { label: "p99", value: (sample) => sample.produce_p99_ms },
        ], format.milliseconds, 1000, visit.redraw),
        new Plot("Errors", [
            { label: "Refused", value: (sample) => sample.refused_per_second },
            { label: "Failed", value: (sample) => sample.failed_per_second },
        ], format.rate, 1000, visit.redraw),
    ];
    return () => [
        heading("Overview", ["The cluster ", h("b", {}, name(visit.session.cluster_id)),
            `, as node ${visit.session.node_id} sees it.`]),
        show(overview, (data) => [
            health(data.health),
            totals(data),
            h("div.columns", {},
                plots.map((plot) => plot.view(data.history)),
                card("Most frequent errors", frequent(data)),
                card("Busiest topics", show(topics, (list) => busiest(list.topics))),
                card("Groups furthest behind", show(groups, (list) => behind(list.groups)))),
        ]),
    ];
}

/** @param {Api.Health} health */
function health({ healthy, counts, grouped: { error_count: total, errors, warnings } }) {
    const isServing = counts.leaderless + counts.disk_full + counts.offline + counts.damaged === 0;
    const tone = healthy ? "good" : isServing ? "warning" : "bad";
    return h("section.health", { "data-tone": tone },
        h("header", { role: "status" },
            icon(healthy ? "good" : "warning"),
            h("h2", {}, healthy ? "Healthy" : format.plural(total, "problem")),
            healthy && h("p", {}, "Every node is up, and every replica is in sync."),
            counts.leaderless > 0
                && badge(`${format.plural(counts.leaderless, "partition")} unavailable`, "bad"),
            warnings.length > 0 && badge(format.plural(warnings.length, "warning"), "warning")),
        total + warnings.length > 0 && h("ul", { tabindex: 0, "aria-label": "Reasons" },
            errors.map((group) => reason(format.words(group.kind), group)),
            total > errors.length && h("li", {}, `and ${total - errors.length} more`),
            warnings.map((group) => reason("Warning", group))));
}

/**
 * @param {string} label
 * @param {Api.HealthGroup} group
 */
function reason(label, { kind, message, consequences, remedy }) {
    return h("li", {}, h("b", {}, label), h("div", {},
        h("p", {}, withCommands(message)),
        consequences.map((one) => h("p.consequence", {}, withCommands(one.message))),
        remedy && h("p.remedy", {}, "Remedy: ", withCommands(remedy)),
        h("p", {}, h("a", { href: address("runbooks", kind) }, `Runbook for ${kind}`))));
}

/** A sum that lacks a node is a lower bound, which says nothing if it is 0. */
const total = (/** @type {Api.Sample} */ sample, /** @type {number} */ rate) =>
    (sample.partial && rate === 0 ? null : rate);

/** @param {Api.Overview} data */
function recordsIn({ history, missing_nodes: missing }) {
    const last = history[history.length - 1];
    const rate = last ? total(last, last.records_in_per_second) : null;
    if (rate === null) return missing.length > 0 ? format.UNKNOWN : muted("measuring");
    return (last.partial ? "≥ " : "") + format.rate(rate);
}

/** @param {Api.Overview} data */
function totals(data) {
    return tiles([
        ["Nodes up", format.count(data.nodes_alive), `of ${data.nodes}`],
        ["Topics", format.count(data.topics), format.plural(data.partitions, "partition")],
        ["Groups", format.count(data.groups)],
        ["Size", format.bytes(data.size_bytes), "before replication"],
        ["Records in", recordsIn(data)],
    ]);
}

/** @param {Api.Overview} data */
function frequent({ errors, errors_complete: isComplete }) {
    if (errors.length === 0) {
        return isComplete
            ? placeholder("empty", "No recent errors", "Redirects and rebalances do not count.")
            : placeholder("empty", "No errors known", "Not every node has reported its errors.");
    }
    const bound = isComplete ? "" : "≥ ";
    return table("Most frequent errors", errors.slice(0, TOP_ROWS), (one) => one.api + one.error, [
        {
            title: "Error",
            cell: (one) => [format.words(one.error), " ",
                h("span.description", {}, `${format.words(one.api)} ${one.class}`)],
        },
        { title: "Count", kind: "number", cell: (one) => bound + format.count(one.count) },
        { title: "Last", kind: "number", cell: (one) => format.clock(one.last_time_ms) },
    ]);
}

/** @param {Api.Topic[]} topics */
function busiest(topics) {
    if (topics.length === 0) return placeholder("empty", "No topics", "None that you may see.");
    const busy = topics.filter((one) => one.bytes_in_per_second !== 0 || one.bytes_out_per_second);
    if (busy.length === 0) return placeholder("empty", "No traffic", "Nothing is being produced.");
    return table("Busiest topics", busy, (topic) => topic.name, [
        { title: "Topic", cell: (topic) => topicLink(topic.name) },
        { title: "In", kind: "number", cell: (one) => topicRate(one, one.bytes_in_per_second) },
        { title: "Out", kind: "number", cell: (one) => topicRate(one, one.bytes_out_per_second) },
        { title: "Size", kind: "number", cell: (topic) => format.bytes(topic.size_bytes) },
    ]);
}

/** @param {Api.Group[]} groups */
function behind(groups) {
    if (groups.length === 0) return placeholder("empty", "No groups", "None that you may see.");
    return table("Groups furthest behind", groups, (group) => group.id, [
        { title: "Group", cell: (group) => groupLink(group.id) },
        { title: "Members", kind: "number", cell: (group) => format.count(group.members) },
        { title: "Lag", kind: "number", cell: (group) => format.count(group.lag) },
        { title: "Behind", kind: "number", cell: (group) => format.seconds(group.lag_seconds) },
    ]);
}
