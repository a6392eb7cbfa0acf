// The stored users, and the ACLs.

import { request } from "../api.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import { badge, heading, lines, muted, name, notice, show } from "../parts.js";
import { Listing } from "../table.js";
import { address } from "../visit.js";

/** @type {import("../visit.js").Page} */
export function usersPage(visit) {
    const listing = new Listing(visit, "users");
    const list = visit.watch(() => request("GET users", listing.range));
    const advice = ["Add one with ", h("code", {}, "chronik user"), "."];
    return () => [
        heading("Users", "Users whose credentials the cluster stores.", listing.searchField()),
        h("section.card", {}, show(list, ({ users, total }) =>
            listing.view(users, total, (user) => user.name, USER_COLUMNS, advice))),
    ];
}

/** @type {import("../table.js").Column<Api.User>[]} */
const USER_COLUMNS = [
    { title: "User", cell: (user) => name(user.name) },
    {
        title: "Credentials", isWide: true,
        cell: (user) => lines(user.credentials.map((one) =>
            [one.mechanism, muted(` · ${format.count(one.iterations)} iterations`)])),
    },
    {
        title: "Permissions",
        cell: (user) => h("a", {
            href: `${address("acls")}?${new URLSearchParams({ search: `User:${user.name}` })}`,
            "aria-label": `Show ACLs of ${user.name}`,
        }, "Show ACLs"),
    },
];

/** @type {import("../visit.js").Page} */
export function aclsPage(visit) {
    const listing = new Listing(visit, "ACLs");
    const list = visit.watch(() => request("GET acls", listing.range));
    const advice = ["Add one with ", h("code", {}, "chronik acl"), "."];
    return () => [
        heading("ACLs", "Who may do what. A denial outweighs a permission.", listing.searchField()),
        h("section.card", {}, show(list, ({ acls, total, enabled }) => [
            !enabled && notice("warning", ["ACLs are not enforced: all may do everything. Set ",
                h("code", {}, "authorization.enable=true"), " to change that."]),
            listing.view(acls, total, (acl) => JSON.stringify(acl), ACL_COLUMNS, advice),
        ])),
    ];
}

/** @type {import("../table.js").Column<Api.Acl>[]} */
const ACL_COLUMNS = [
    { title: "Principal", cell: (acl) => name(acl.principal) },
    {
        title: "Permission",
        cell: (acl) => (acl.permission === "allow" ? badge("Allow", "good") : badge("Deny", "bad")),
    },
    { title: "Operation", cell: (acl) => format.words(acl.operation) },
    { title: "Resource", cell: (acl) => format.words(acl.resource_type) },
    {
        title: "Name", isWide: true,
        cell: (acl) => [h("code", {}, name(acl.resource_name)),
            acl.pattern_type === "prefixed" && badge("Prefix")],
    },
    { title: "Host", cell: (acl) => (acl.host === "*" ? muted("Any") : h("code", {}, acl.host)) },
];
