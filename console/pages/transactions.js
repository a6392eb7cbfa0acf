// The transactional ids, those with an open transaction first.

import { request } from "../api.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import { badge, heading, muted, name, partitionLines, show } from "../parts.js";
import { Listing } from "../table.js";

/** @type {import("../visit.js").Page} */
export function transactionsPage(visit) {
    const listing = new Listing(visit, "transactional ids");
    const list = visit.watch(() => request("GET transactions", listing.range));
    const advice = "One appears when a producer with a transactional.id starts. "
        + "Those that you may not describe are not listed.";
    return () => [
        heading("Transactions",
            "An open transaction holds back the consumers that read only committed records.",
            listing.searchField()),
        h("section.card", {}, show(list, ({ transactions, total }) =>
            listing.view(transactions, total, (one) => one.id, COLUMNS, advice))),
    ];
}

/** @param {Api.Transaction} transaction */
const isOpen = ({ state }) => state === "Ongoing" || state.startsWith("Prepare");

/** @type {import("../table.js").Column<Api.Transaction>[]} */
const COLUMNS = [
    { title: "Transactional id", cell: (one) => name(one.id) },
    {
        title: "State",
        cell: (one) => badge(format.words(one.state),
            isOpen(one) ? "info" : one.state === "CompleteCommit" ? "good" : "neutral"),
    },
    { title: "Partitions", cell: (one) => partitionLines(one.topics) },
    {
        title: "Open for", kind: "number",
        cell: (one) => (isOpen(one) && one.start_time_ms !== null
            ? format.milliseconds(Math.max(0, Date.now() - one.start_time_ms))
            : muted(format.UNKNOWN)),
    },
    { title: "Timeout", kind: "number", cell: (one) => format.milliseconds(one.timeout_ms) },
    {
        title: "Producer / epoch", kind: "number",
        cell: (one) => [one.producer_id, muted(` / ${one.producer_epoch}`)],
    },
    { title: "Coordinator", cell: (one) => `Node ${one.coordinator}` },
];
