// The nodes, their state and their load.

import { request } from "../api.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import { badge, bar, fullness, heading, lines, muted, name, show, tabs } from "../parts.js";
import { Listing } from "../table.js";
import { address } from "../visit.js";
import { trafficCards } from "./traffic.js";
import { MAX_TOPICS, usageView } from "./usage.js";

const TABS = ["disk", "configuration"];

/** @type {import("../visit.js").Page} */
export function nodesPage(visit) {
    const list = visit.watch(() => request("GET nodes"));
    const usage = visit.watch(() => request("GET usage", { limit: 0 }));
    const disksOf = (/** @type {Api.Node} */ { member }) => (usage.state.is === "loaded"
        ? usage.state.data.nodes.find((one) => one.id === member.id)?.usage?.disks : undefined);
    return () => [
        heading("Nodes", "The members of the cluster, and what each one carries."),
        show(list, (data) => [
            h("div.nodes", {}, data.nodes.map((node) =>
                nodeCard(node, disksOf(node), visit.may("describe_configuration")))),
            trafficCards(data),
        ]),
    ];
}

/** @type {import("../visit.js").Page} */
export function nodePage(visit, id) {
    const [topics, settings] = [new Listing(visit, "topics"), new Listing(visit, "settings")];
    // An address with a search or a page number and no tab names the configuration.
    const tab = () => TABS.find((one) => one === visit.query.get("tab"))
        || (String(visit.query) || !visit.may("describe_cluster") ? "configuration" : "disk");
    visit.set({ tab: tab() });
    /** Only the tab that is shown asks the node. */
    const details = visit.watch(async () => (tab() === "disk"
        ? request("GET usage", { node: Number(id), limit: MAX_TOPICS })
        : request("GET node", { id: Number(id) })));
    return () => [
        heading(`Node ${id}`, h("a", { href: address("nodes") }, "All nodes"),
            (tab() === "disk" ? topics : settings).searchField()),
        h("section.card", {}, tabs("Views of the node", address("nodes", id), TABS, tab()),
            show(details, (data) => ("nodes" in data
                ? usageView(data.nodes[0], topics) : settingsView(data, settings)))),
    ];
}

/** @param {Api.Operations["GET node"]["response"]} node @param {Listing} listing */
function settingsView({ configuration }, listing) {
    const found = configuration
        .filter((entry) => entry.name.includes(listing.search.toLowerCase()))
        .sort((a, b) => Number(a.source === "default") - Number(b.source === "default"));
    return listing.view(listing.slice(found), found.length, (entry) => entry.name, [
        {
            title: "Name",
            cell: (entry) => [h("code", {}, entry.name),
                h("small.description", {}, entry.description)],
        },
        {
            title: "Value", isWide: true,
            cell: (entry) => (entry.secret ? badge("Secret")
                : h("code", {}, entry.value || muted(format.UNKNOWN))),
        },
        {
            title: "Source",
            cell: ({ source }) => (source === "default"
                ? muted("Default") : badge(format.words(source), "info")),
        },
    ], "");
}

/** @param {Api.Member} member */
function state(member) {
    if (!member.registered) return badge("Not registered", "warning");
    if (!member.alive) return badge("Down", "bad");
    if (member.stopping) return badge("Stopping", "warning");
    return member.fenced ? badge("Fenced", "bad") : badge("Up", "good");
}

/**
 * @param {Api.Node} node
 * @param {Api.DiskUsage[] | undefined} disks Without them, the status has the nominal size.
 * @param {boolean} linksConfiguration
 */
function nodeCard({ member, status, ...node }, disks, linksConfiguration) {
    const page = address("nodes", String(member.id));
    const listeners = member.listeners.map((one) =>
        [h("code", {}, one.address), h("small.muted", {}, one.name)]);
    /** @type {[string, import("../dom.js").Child][]} */
    const facts = [
        ["Leads", `${format.count(node.leaders)} of ${format.plural(node.replicas, "replica")}`],
        ["In", format.byteRate(status && status.bytes_in_per_second)],
        ["Out", format.byteRate(status && status.bytes_out_per_second)],
        ["Connections", format.count(status && status.connections)],
        ["Disk", disks ? disks.map((one) => disk(one.free_bytes, one.total_bytes, page))
            : disk(status && status.disk_free_bytes, status && status.disk_total_bytes, page)],
        ["Uptime", format.milliseconds(status && status.uptime_ms)],
        ["Version", status ? status.version : format.UNKNOWN],
        ["Rack", name(member.rack || format.UNKNOWN)],
        ["Raft", h("code", {}, member.raft_address || format.UNKNOWN)],
        ["Listeners", lines(listeners)],
    ];
    if (linksConfiguration) {
        facts.push(["Configuration", h("a", {
            href: `${page}?tab=configuration`,
            "aria-label": `Show the configuration of node ${member.id}`,
        }, "Show")]);
    }
    return h("section.card", { key: member.id },
        h("h2", {}, h("a", { href: page }, `Node ${member.id}`), state(member),
            member.draining && badge("Draining", "warning"),
            node.metadata_leader
                ? badge("Metadata leader", "info") : member.voter && badge("Voter")),
        h("dl.facts", {}, facts.map(([label, fact]) => [h("dt", {}, label), h("dd", {}, fact)])));
}

/** @param {number | null} free @param {number | null} total @param {string} page */
function disk(free, total, page) {
    if (free === null || !total) return format.UNKNOWN;
    const used = 1 - free / total;
    return [
        h("a", { href: page }, `${format.bytes(free)} free of ${format.bytes(total)}`),
        bar(used, fullness(used)),
    ];
}
