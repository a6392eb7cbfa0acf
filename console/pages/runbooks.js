// The sections of docs/operate/runbooks.md, with the little Markdown that they use.

import { requestFile } from "../api.js";
import { h } from "../dom.js";
import { heading, placeholder, show } from "../parts.js";
import { table } from "../table.js";
import { address } from "../visit.js";

/** The text changes only with an upgrade. */
const REFRESH_MS = 3600000;

async function load() {
    return (await requestFile("runbooks.md")).split("\n## ").slice(1).map((text) => ({
        title: text.slice(0, text.indexOf("\n")),
        body: text.slice(text.indexOf("\n")),
        names: text.split("\n- `").slice(1).map((item) => item.split("`")[0]),
    }));
}

/** @type {import("../visit.js").Page} */
export function runbooksPage(visit) {
    const runbooks = visit.watch(load, REFRESH_MS);
    return () => [
        heading("Runbooks", "What each alert and each cause in the health means, and its remedy."),
        show(runbooks, (all) => h("section.card", {}, table("Runbooks", all, (one) => one.title, [
            {
                title: "Runbook",
                cell: (one) => h("a", { href: address("runbooks", one.names[0]) }, one.title),
            },
            { title: "Alerts and kinds", cell: (one) => h("code", {}, one.names.join(", ")) },
        ]))),
    ];
}

/** @type {import("../visit.js").Page} */
export function runbookPage(visit, name) {
    const runbooks = visit.watch(load, REFRESH_MS);
    return () => show(runbooks, (all) => {
        const runbook = all.find((one) => one.names.includes(name));
        return [
            heading(runbook ? runbook.title : "Not found",
                ["The runbook of ", h("code", {}, name), "."]),
            runbook ? h("article.card.runbook", {}, blocks(runbook.body)) : placeholder("empty",
                "No such runbook", "If a newer node reports this, open that node's console."),
        ];
    });
}

/** Fenced output, lists and paragraphs. */
function blocks(/** @type {string} */ text) {
    return text.split(/^```\n/m).map((part, index) => (index % 2 === 1
        ? h("pre", {}, part) : part.trim().split("\n\n").filter(Boolean).map(block)));
}

function block(/** @type {string} */ text) {
    const [paragraph, ...items] = text.split(/^(?:-|\d+\.) /m);
    if (items.length === 0) return h("p", {}, inline(paragraph));
    return h(text.startsWith("-") ? "ul" : "ol", {}, items.map((one) => h("li", {}, inline(one))));
}

/** The node has no other guide, so a link to one names its installed file. */
function inline(/** @type {string} */ text) {
    return text.split(/(`[^`]+`|\*\*[^*]+\*\*|\[[^\]]+\]\([^)]+\))/).map((part, index) => {
        if (index % 2 === 0) return part;
        if (part.startsWith("`")) return h("code", {}, part.slice(1, -1));
        if (part.startsWith("*")) return h("b", {}, part.slice(2, -2));
        const [label, target] = part.slice(1, -1).replace(/`/g, "").split("](");
        if (target.startsWith("#")) return h("a", { href: address("runbooks", label) }, label);
        const file = `operate/${target.split("#")[0]}`.replace("operate/../", "");
        return [label, h("span.muted", { title: `share/doc/chronik/guides/${file}` },
            ` (guides/${file})`)];
    });
}
