// The acts that can still be undone, and the dialogs that undo or purge one.

import { request } from "../api.js";
import { choiceField, openChange, textField } from "../change.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import { badge, heading, muted, name, notice, rowAction, show } from "../parts.js";
import { Listing } from "../table.js";

/** @type {import("../visit.js").Page} */
export function undoPage(visit) {
    const listing = new Listing(visit, "acts");
    const list = visit.watch(() => request("GET undo", listing.range));
    const advice = "One appears when a topic, a table, records or a group's offsets are deleted. "
        + "Those of topics and groups that you may not describe are not listed.";
    return () => [
        heading("Undo", "What was deleted is kept for a while, and can be brought back.",
            listing.searchField()),
        show(list, ({ acts, total, retention_ms: retention, waiting_for: awaited }) => [
            retention === 0 && notice("warning", "Undo is off: every deletion is final."),
            awaited.map((one) => notice("info", ["A purge waits for: ", name(one)])),
            h("section.card", {},
                listing.view(acts, total, (act) => act.id, columns(() => list.reload()), advice)),
        ]),
    ];
}

const subjectName = (/** @type {Api.Act} */ act) => act.topic || act.group || "";

const label = (/** @type {Api.Act} */ act) => `act ${act.id} of ${subjectName(act)}`;

/** @param {Api.Act} act */
const selection = ({ id, topic, group }) =>
    (group === null ? { act: id, topic: topic || "" } : { act: id, group });

/** @param {Api.Act} act @param {() => void} done */
const openRestore = (act, done) => openChange({
    title: "Undo the act", operation: "POST undo/restore", confirm: "Undo", done,
    fields: () => [
        act.kind === "delete_topic"
            && textField("Topic name", "as", { placeholder: subjectName(act), maxlength: 249 }),
        act.kind === "enable_compaction" && textField("New topic", "as", { maxlength: 249 }),
        act.kind === "delete_topic" && choiceField("If a topic has that name", "present",
            [["refuse", "Change nothing"], ["replace", "Delete it and take its place"]]),
        act.group === null && act.kind !== "delete_topic" && act.kind !== "delete_table"
            && choiceField("Groups that skipped the records", "positions",
                [["rewind", "Take them back"], ["keep", "Keep their positions"]]),
        choiceField("If something is missing", "missing",
            [["refuse", "Change nothing"], ["accept", "Bring back the rest"]]),
    ],
    body: (fields) => ({
        ...selection(act), as: fields.as || undefined, accept_missing: fields.missing === "accept",
        replace: fields.present === "replace" || undefined,
        keep_positions: fields.positions === "keep" || undefined,
    }),
});

/** @param {Api.Act} act @param {() => void} done */
const openPurge = (act, done) => openChange({
    title: "Purge the act", operation: "POST undo/purge", confirm: "Purge", done,
    body: () => selection(act),
});

/** @param {() => void} done @returns {import("../table.js").Column<Api.Act>[]} */
const columns = (done) => [
    { title: "Act", cell: (act) => [name(subjectName(act)), muted(` #${act.id}`)] },
    { title: "Kind", cell: (act) => format.words(act.kind) },
    {
        title: "By",
        cell: (act) =>
            act.principals.length ? name(act.principals.join(", ")) : muted(format.UNKNOWN),
    },
    { title: "When", cell: (act) => format.dateTime(act.time_ms) },
    {
        title: "Kept", kind: "number",
        cell: (act) => (act.positions !== null ? format.plural(act.positions, "position")
            : [act.records === null ? format.UNKNOWN : `≤ ${format.plural(act.records, "record")}`,
                muted(` / ${format.bytes(act.bytes)}`)]),
    },
    {
        title: "Until",
        cell: (act) => (act.state === "kept" ? format.dateTime(act.expires_ms)
            : badge(format.words(act.state), "info")),
    },
    {
        title: "Actions",
        cell: (act) => [
            act.may_undo && rowAction("Undo", label(act), () => openRestore(act, done)),
            act.may_purge && rowAction("Purge", label(act), () => openPurge(act, done)),
        ],
    },
];
