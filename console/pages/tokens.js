// The delegation tokens that the caller may describe.

import { request } from "../api.js";
import { openChange } from "../change.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import { heading, lines, muted, name, placeholder, rowAction, show } from "../parts.js";
import { Listing } from "../table.js";

/** @type {import("../visit.js").Page} */
export function tokensPage(visit) {
    const listing = new Listing(visit, "tokens");
    const list = visit.watch(() => request("GET tokens", listing.range));
    const advice = ["Create one with ", h("code", {}, "chronik token create"),
        ". Those that you may not describe are not listed."];
    /** @type {import("../table.js").Column<Api.Token>} */
    const actions = {
        title: "Actions", kind: "number",
        cell: ({ id, may_expire: mayExpire }) => mayExpire && rowAction("Expire", id,
            () => openChange({
                title: "Expire the token", operation: "POST token/expire", body: () => ({ id }),
                done: () => visit.reload(),
            })),
    };
    return () => [
        heading("Tokens", "A delegation token lets a job log in as its owner for a limited time.",
            listing.searchField()),
        h("section.card", {}, show(list, ({ tokens, total, enabled }) => (enabled
            ? listing.view(tokens, total, (token) => token.id,
                tokens.some((token) => token.may_expire) ? [...COLUMNS, actions] : COLUMNS, advice)
            : placeholder("tokens", "Delegation tokens are off",
                ["To turn them on, give every node the same ",
                    h("code", {}, "delegation.token.secret.key"), "."])))),
    ];
}

/** @param {string} label @param {number} milliseconds */
const time = (label, milliseconds) =>
    [muted(`${label} `), h("time", {}, format.dateTime(milliseconds))];

/** @type {import("../table.js").Column<Api.Token>[]} */
const COLUMNS = [
    { title: "Token", cell: (token) => h("code", {}, token.id) },
    { title: "Owner", cell: (token) => name(token.owner) },
    { title: "Requester", cell: (token) => name(token.requester) },
    { title: "Renewers", cell: (token) => lines(token.renewers.map(name)) },
    {
        title: "Lifetime", isWide: true,
        cell: (token) => lines([
            time("Issued", token.issued_ms), time("Expires", token.expires_ms),
            time("Renewable until", token.renewable_until_ms),
        ]),
    },
];
