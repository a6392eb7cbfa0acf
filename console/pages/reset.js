// The dialog that resets a group's offsets. Nothing is written before its preview is confirmed.

import { asFailure, request } from "../api.js";
import { numbers, numbersField } from "../change.js";
import { closeDialog, openDialog, redrawDialog } from "../dialog.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import { field, form, loading, name, notice, options, undoAdvice } from "../parts.js";
import { position, positionField } from "../position.js";
import { table } from "../table.js";

/**
 * @typedef {{is: "editing"} | {is: "previewing"} | {is: "applying"}
 *     | {is: "failed", message: string}
 *     | {is: "previewed", reset: Api.ResetRequest, plan: Api.Reset}
 *     | {is: "done", plan: Api.Reset}} State
 */

/** @param {Api.GroupDetails} details @param {() => void} changed */
export function openReset({ group, offsets }, changed) {
    const topics = [...new Set(offsets.map((one) => one.topic))];
    let to = "start";
    /** @type {State} */
    let state = { is: "editing" };

    function enter(/** @type {State} */ next) {
        state = next;
        redrawDialog();
    }

    /** @param {Api.ResetRequest} reset */
    async function send(reset) {
        /** @type {State} */
        const waiting = reset.dry_run ? { is: "previewing" } : { is: "applying" };
        enter(waiting);
        /** @type {State} */
        let next;
        try {
            const plan = await request("POST group/reset", {}, reset);
            next = reset.dry_run ? { is: "previewed", reset, plan } : { is: "done", plan };
        } catch (error) {
            next = { is: "failed", message: asFailure(error).message };
        }
        // After an edit, the preview is not of what the form shows.
        if (state === waiting) enter(next);
        if (!reset.dry_run) changed();
    }

    const preview = (/** @type {Record<string, string>} */ fields) => send({
        group: group.id,
        topic: fields.topic,
        partitions: numbers(fields.partitions),
        to: /** @type {Api.ResetRequest["to"]} */ (fields.to),
        ...position(fields),
        dry_run: true,
    });

    const oninput = (/** @type {{target: HTMLInputElement}} */ { target }) => {
        if (target.name === "to") to = target.value;
        enter({ is: "editing" });
    };

    const fields = () => h("div", { oninput }, form("controls", preview,
        field("Topic", h("select", { name: "topic" }, options(topics.map((one) => [one, one])))),
        numbersField("Partitions", "partitions", { placeholder: "All" }),
        field("Reset to", h("select", { name: "to", value: to }, options([
            ["start", "Oldest"], ["end", "End"], ["offset", "Offset"], ["time", "Time"],
        ]))),
        positionField(to),
        h("div.actions", {}, h("button", {}, "Preview"))));

    function view() {
        const now = state;
        if (now.is === "done") {
            return [
                notice("good", `Reset ${format.plural(now.plan.partitions.length, "partition")}.`),
                changes(now.plan),
                undoAdvice(now.plan.undo),
                h("footer", {},
                    h("button.primary", { type: "button", onclick: closeDialog }, "Done")),
            ];
        }
        return [
            h("p.summary", {}, "The consumers of ", h("b", {}, name(group.id)),
                " will go on from the new offsets. They must be stopped first.",
                group.type === "share" && " The group forgets which records were acknowledged, "
                    + "and how often each was delivered."),
            h("fieldset", { disabled: now.is === "applying" }, fields()),
            (now.is === "previewing" || now.is === "applying") && loading(),
            now.is === "failed" && notice("bad", now.message),
            now.is === "previewed" && [
                changes(now.plan),
                now.plan.forecast && notice("warning", now.plan.forecast),
                h("footer", {}, h("button.danger", {
                    type: "button", onclick: () => send({ ...now.reset, dry_run: false }),
                }, `Reset ${format.plural(now.plan.partitions.length, "partition")}`)),
            ],
        ];
    }

    openDialog("Reset offsets", view);
}

/** @param {Api.Reset} plan */
const changes = (plan) => table("New offsets", plan.partitions, (one) => one.partition, [
    { title: "Partition", cell: (one) => `Partition ${one.partition}` },
    { title: "From", kind: "number", cell: (one) => one.current_offset || format.UNKNOWN },
    { title: "To", kind: "number", cell: (one) => h("b", {}, one.new_offset) },
    { title: "Lag after", kind: "number", cell: (one) => format.count(one.lag) },
]);
