// What a cloud bills: bytes between racks, and requests to the object store.

import * as format from "../format.js";
import { card, muted, name } from "../parts.js";
import { table } from "../table.js";

/** @typedef {{title: string, rack?: string | null, traffic: Api.Traffic}} Row */
/** @typedef {[title: string, rate: (traffic: Api.Traffic) => number | null]} Figure */

/** @type {Figure[]} */
const RACK_BYTES = [
    ["Replication", (one) => one.cross_rack_bytes_per_second.replication],
    ["Consumers", (one) => one.cross_rack_bytes_per_second.fetch],
    ["Nodes, rack unknown", (one) => one.unknown_rack_bytes_per_second.replication],
    ["Producers, rack unknown", (one) => one.unknown_rack_bytes_per_second.produce],
    ["Consumers, rack unknown", (one) => one.unknown_rack_bytes_per_second.fetch],
];
/** @type {Figure[]} */
const BUCKET_BYTES = [
    ["Through the bucket", (one) => one.bucket_replication_bytes_per_second.bucket],
    ["Sent directly", (one) => one.bucket_replication_bytes_per_second.direct],
    ["Fell back", (one) => one.bucket_replication_bytes_per_second.fallback],
];
/** @type {Figure[]} */
const REQUESTS = /** @type {const} */ (["put", "get", "list", "delete"]).map((operation) =>
    [operation.toUpperCase(), (one) => one.object_store_requests_per_second[operation]]);

/**
 * A cluster without racks, or without an object store, gets no table of them.
 * @param {Api.Operations["GET nodes"]["response"]} data
 */
export function trafficCards({ nodes, traffic }) {
    /** @type {Row[]} */
    const rows = [{ title: "Cluster", traffic }, ...nodes.map((node) =>
        ({ title: `Node ${node.member.id}`, rack: node.member.rack, traffic: node.traffic }))];
    const hasStore = rows.some((row) => row.traffic.object_store_requests_per_second.put !== null);
    return [
        rows.some((row) => row.rack)
            && rates("Traffic between racks", rows, columns(RACK_BYTES, format.byteRate)),
        hasStore && rates("Object store", rows,
            [...columns(BUCKET_BYTES, format.byteRate), ...columns(REQUESTS, format.rate)]),
    ];
}

/**
 * @param {Figure[]} figures
 * @param {(rate: number | null) => string} text
 * @returns {import("../table.js").Column<Row>[]}
 */
const columns = (figures, text) => figures.map(([title, rate]) =>
    ({ title, kind: "number", cell: (row) => text(rate(row.traffic)) }));

/** @param {string} title @param {Row[]} rows @param {import("../table.js").Column<Row>[]} rest */
const rates = (title, rows, rest) => card(`${title}, in the last minute`,
    table(title, rows, (row) => row.title, [
        { title: "Node", cell: (row) => [row.title, row.rack && [" ", muted(name(row.rack))]] },
        ...rest,
    ]));
