// The dialog with all of one record.

import { asFailure, request } from "../api.js";
import { openDialog, redrawDialog } from "../dialog.js";
import { h } from "../dom.js";
import { download } from "../download.js";
import * as format from "../format.js";
import { action, muted, notice } from "../parts.js";
import { block, bytesOf, inline } from "../payload.js";
import { address } from "../visit.js";

const WHOLE_BYTES = 1 << 20;

/** @typedef {Pick<import("./messages.js").Query, "topic" | "isolation">} Query */

/** @param {Query} query @param {number} partition @param {string} offset */
export function recordAddress({ topic, isolation = "read_committed" }, partition, offset) {
    const search = new URLSearchParams(
        { tab: "messages", partition: String(partition), from: "offset", offset, isolation });
    return `${address("topics", topic)}?${search}`;
}

/** @param {Api.Record} record */
export const isTruncated = ({ key, value, headers }) =>
    [key, value, ...headers.flatMap((header) => [header.key, header.value])].some(
        (/** @type {Api.Payload | null} */ part) =>
            part && (part.truncated || (part.decoded && part.decoded.json.truncated)));

/**
 * Reads a record again if a part of it was truncated. Null if it is gone.
 * @param {Query} query Of the scan that found it.
 * @param {Api.Record} listed
 */
export async function whole({ topic, isolation }, listed) {
    if (!isTruncated(listed)) return listed;
    const { partition, offset } = listed;
    const { records: [found] } = await request("GET topics/{topic}/records", {
        topic, isolation, partition, from: "offset", offset, limit: 1, max_bytes: WHOLE_BYTES,
    });
    return found && found.offset === offset ? found : null;
}

/** @param {Query} query @param {Api.Record} listed */
export async function openRecord(query, listed) {
    const shown = { record: listed, problem: "", isHex: false };
    openDialog(`Partition ${listed.partition}, offset ${listed.offset}`, () => [
        shown.problem && notice("warning", `Only the beginning is shown. ${shown.problem}`),
        view(query, shown),
    ]);
    try {
        const found = await whole(query, listed);
        if (found) shown.record = found;
        else shown.problem = "The record could not be read again; it may have been deleted.";
    } catch (error) {
        shown.problem = asFailure(error).message;
    }
    redrawDialog();
}

/** @param {Query} query @param {{record: Api.Record, isHex: boolean}} shown */
function view(query, shown) {
    const { partition, offset, timestamp_ms: time, key, value, headers } = shown.record;
    const count = shown.record.header_count;
    const onclick = () => {
        shown.isHex = !shown.isHex;
        redrawDialog();
    };
    return [
        h("div.toolbar", {},
            h("p.summary", {},
                time === null ? "No timestamp" : `${format.dateTime(time)} (${time})`),
            h("a", { href: recordAddress(query, partition, offset) }, "Link to this offset"),
            h("button", { type: "button", "aria-pressed": String(shown.isHex), onclick }, "Hex"),
            value && !value.truncated && action("Download value",
                () => download(`${query.topic}-${partition}-${offset}.bin`, [bytesOf(value)]))),
        block("Key", key, shown.isHex),
        block("Value", value, shown.isHex),
        h("section.payload", {},
            h("h3", {}, "Headers",
                count > headers.length && muted(`the first ${headers.length} of ${count}`)),
            count === 0 ? muted("None") : h("dl.facts", {}, headers.map((header) =>
                [h("dt", {}, inline(header.key)), h("dd", {}, inline(header.value))]))),
    ];
}
