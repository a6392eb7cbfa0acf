// The dialog with all of one record.

import { asFailure, request } from "../api.js";
import { openDialog, redrawDialog } from "../dialog.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import { muted, notice } from "../parts.js";
import { block, inline } from "../payload.js";

const WHOLE_BYTES = 1 << 20;

/**
 * Shows the record as it was listed, and reads it again if a part of it was truncated.
 * @param {import("./messages.js").Query} query Of the scan that found it.
 * @param {Api.Record} listed
 */
export async function openRecord({ topic, isolation }, listed) {
    const { partition, offset, key, value, headers } = listed;
    const shown = { record: listed, problem: "" };
    openDialog(`Partition ${partition}, offset ${offset}`, () => [
        shown.problem && notice("warning", `Only the beginning is shown. ${shown.problem}`),
        view(shown.record),
    ]);
    const parts = [key, value, ...headers.flatMap((header) => [header.key, header.value])];
    if (!parts.some((part) => part && part.truncated)) return;
    try {
        const { records: [whole] } = await request("GET topics/{topic}/records", {
            topic, isolation, partition, from: "offset", offset, limit: 1, max_bytes: WHOLE_BYTES,
        });
        if (whole && whole.offset === offset) shown.record = whole;
        else shown.problem = "The record could not be read again; it may have been deleted.";
    } catch (error) {
        shown.problem = asFailure(error).message;
    }
    redrawDialog();
}

/** @param {Api.Record} record */
function view({ timestamp_ms: time, key, value, headers, header_count: count }) {
    return [
        h("p.summary", {}, time === null ? "No timestamp" : `${format.dateTime(time)} (${time})`),
        block("Key", key),
        block("Value", value),
        h("section.payload", {},
            h("h3", {}, "Headers",
                count > headers.length && muted(`the first ${headers.length} of ${count}`)),
            count === 0 ? muted("None") : h("dl.facts", {}, headers.map((header) =>
                [h("dt", {}, inline(header.key)), h("dd", {}, inline(header.value))]))),
    ];
}
