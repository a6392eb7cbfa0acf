// Where the bytes of tiered topics are, and the recovery points in the object store.

import { request } from "../api.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import { bar, card, heading, notice, placeholder, show, topicLink } from "../parts.js";
import { Listing, table } from "../table.js";

/** Listing the recovery points reads the store. */
const POINTS_REFRESH_MS = 60000;

/** @type {import("../visit.js").Page} */
export function tieringPage(visit) {
    const listing = new Listing(visit, "tiered topics");
    const tiering = visit.watch(() => request("GET tiering", listing.range));
    /**
     * Only a node with a store is asked.
     * @type {import("../visit.js").Resource<Api.RecoveryPoints>}
     */
    let points;
    const advice = ["Set ", h("code", {}, "remote.storage.enable=true"), " on a topic."];
    return () => [
        heading("Tiering", "What is on the nodes' disks, and what is in the object store.",
            listing.searchField()),
        show(tiering, ({ enabled, topics, total }) => {
            if (!enabled) {
                return h("section.card", {}, placeholder("tiering", "No object store",
                    ["Start the nodes with ", h("code", {}, "object.store.url"),
                        " to let topics outgrow their disks, and to take recovery points."]));
            }
            points = points || visit.watch(() => request("GET recovery-points"), POINTS_REFRESH_MS);
            return [
                card("Tiered topics",
                    listing.view(topics, total, (one) => one.name, COLUMNS, advice)),
                card("Recovery points", show(points, recoveryPoints)),
            ];
        }),
    ];
}

/** @type {import("../table.js").Column<Api.Tiering["topics"][number]>[]} */
const COLUMNS = [
    { title: "Topic", cell: (topic) => topicLink(topic.name) },
    { title: "Partitions", kind: "number", cell: (topic) => format.count(topic.partitions) },
    { title: "On disk", kind: "number", cell: (topic) => format.bytes(topic.local_bytes) },
    {
        title: "In the store", kind: "number",
        cell: (topic) => [format.bytes(topic.remote_bytes),
            bar(topic.remote_bytes / (topic.remote_bytes + topic.pending_bytes))],
    },
    { title: "To upload", kind: "number", cell: (topic) => format.bytes(topic.pending_bytes) },
];

/** @param {Api.RecoveryPoints} list */
const recoveryPoints = ({ recovery_points: points, unreadable }) => [
    unreadable.map((problem) => notice("bad", problem)),
    points.length === 0
        ? placeholder("empty", "No recovery points", "The first follows the cluster's start.")
        : table("Recovery points", points, (point) => point.id, [
            { title: "Point", cell: (point) => h("code", {}, point.id) },
            { title: "Taken", cell: (point) => h("time", {}, format.dateTime(point.time_ms)) },
            { title: "Topics", kind: "number", cell: (point) => format.count(point.topics) },
            { title: "Tiered", kind: "number", cell: (one) => format.count(one.tiered_topics) },
            { title: "Size", kind: "number", cell: (point) => format.bytes(point.bytes) },
        ]),
];
