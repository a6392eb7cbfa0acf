// One group: its offsets and lag, and its members.

import { request } from "../api.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import {
    bar, card, heading, muted, name, partitionLines, placeholder, show, tiles, topicLink,
} from "../parts.js";
import { Listing, table } from "../table.js";
import { address } from "../visit.js";
import { groupState } from "./groups.js";
import { openReset } from "./reset.js";

/** @type {import("../visit.js").Page} */
export function groupPage(visit, id) {
    const details = visit.watch(() => request("GET group", { id }));
    const listing = new Listing(visit, "offsets");
    return () => {
        const data = "data" in details.state && details.state.data;
        const reset = data && data.may_reset && data.offsets.length > 0
            && h("button", { type: "button", onclick: () => openReset(data, () => visit.reload()) },
                "Reset offsets…");
        return [
            heading(name(id),
                [h("a", { href: address("groups") }, "All groups"), data && groupState(data.group)],
                reset),
            show(details, (loaded) => [
                totals(loaded.group),
                card("Offsets", offsets(loaded, listing)),
                card("Members", members(loaded.members)),
            ]),
        ];
    };
}

/** @param {Api.Group} group */
const totals = (group) => tiles([
    ["Lag", format.count(group.lag), "records"],
    ["Behind", format.seconds(group.lag_seconds)],
    ["Members", format.count(group.members), `${group.type} protocol`],
    ["Coordinator", group.coordinator < 0 ? "None" : `Node ${group.coordinator}`],
]);

/** @param {Api.GroupDetails} details @param {Listing} listing */
function offsets(details, listing) {
    const clients = new Map((details.members || []).map((one) => [one.id, one.client_id]));
    const worst = details.offsets.reduce((most, one) => Math.max(most, one.lag || 0), 1);
    const unknown = format.UNKNOWN;
    return listing.view(listing.slice(details.offsets), details.offsets.length,
        (one) => `${one.topic} ${one.partition}`, [
            { title: "Partition", cell: (one) => [topicLink(one.topic), ` / ${one.partition}`] },
            {
                title: "Client", isWide: true,
                cell: ({ member }) =>
                    (member === null ? muted(unknown) : name(clients.get(member) || member)),
            },
            { title: "Committed", kind: "number", cell: (one) => one.committed_offset || unknown },
            { title: "End", kind: "number", cell: (one) => one.end_offset || unknown },
            {
                title: "Lag", kind: "number",
                cell: (one) => [format.count(one.lag), bar((one.lag || 0) / worst)],
            },
            { title: "Behind", kind: "number", cell: (one) => format.seconds(one.lag_seconds) },
        ], "The group has committed none in a topic that you may describe.");
}

/** @param {Api.GroupDetails["members"]} list */
function members(list) {
    if (!list) return placeholder("forbidden", "Not allowed", "Log in as a user to see members.");
    if (list.length === 0) return placeholder("empty", "No members", "No consumer is running.");
    return table("Members", list, (member) => member.id, [
        { title: "Client", cell: (member) => name(member.client_id) },
        { title: "Host", cell: (member) => member.host },
        { title: "Assignment", cell: (member) => partitionLines(member.assignment) },
        {
            title: "Member id", isWide: true,
            cell: (member) => [h("code.muted", {}, name(member.id)),
                member.instance_id !== null && h("div", {}, "Static: ", name(member.instance_id))],
        },
    ]);
}
