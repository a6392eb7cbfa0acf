// What pages are made of.

import { h } from "./dom.js";
import { UNKNOWN, words } from "./format.js";
import { address } from "./visit.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {"good" | "warning" | "bad" | "info" | "neutral"} Tone */

/** Outlines on a grid of 24 by 24. */
const ICONS = {
    overview: "M3 12h4l3-8 4 16 3-8h4",
    nodes: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01",
    balancer: "M12 4v16M8 20h8M5 7h14M5 7l-3 7c1 2.5 5 2.5 6 0zM19 7l-3 7c1 2.5 5 2.5 6 0z",
    topics: "M12 3l9 5-9 5-9-5zM3 12l9 5 9-5M3 16l9 5 9-5",
    groups: "M9 4a3.5 3.5 0 1 0 0 7a3.5 3.5 0 0 0 0-7M3 20c0-7 12-7 12 0M16 5c3 1 3 5 0 6"
        + "M18 15c2 1 3 2.5 3 5",
    tables: "M4 5h16v14H4zM4 10h16M4 14.5h16M10 10v9",
    transactions: "M4 8h15M15 4l4 4-4 4M20 16H5M9 12l-4 4 4 4",
    clients: "M5 5h14v10H5zM3 19h18M8 11l2.5-2.5 3 3L16 9",
    tiering: "M7 19a4.5 4.5 0 0 1-.5-9a6 6 0 0 1 11.5 1a4 4 0 0 1-.5 8z",
    links: "M10 7H7a5 5 0 0 0 0 10h3M14 7h3a5 5 0 0 1 0 10h-3M8 12h8",
    users: "M12 4a4 4 0 1 0 0 8a4 4 0 0 0 0-8M5 21c0-8 14-8 14 0",
    acls: "M12 3l8 3v6c0 5-4 8-8 9c-4-1-8-4-8-9V6zM9 12l2 2 4-4",
    tokens: "M8 12a4 4 0 1 0 0 8a4 4 0 0 0 0-8M11 13l9-9M17 7l3 3M14 10l2 2",
    schemas: "M9 4c-4 0-1 8-5 8c4 0 1 8 5 8M15 4c4 0 1 8 5 8c-4 0-1 8-5 8",
    quotas: "M5 19a9 9 0 1 1 14 0M12 14l4-5",
    undo: "M9 4L4 9l5 5M4 9h10a5.5 5.5 0 0 1 0 11h-4",
    runbooks: "M12 6c-2-2-6-2-9-1v14c3-1 7-1 9 1c2-2 6-2 9-1V5c-3-1-7-1-9 1v14",
    good: "M12 3a9 9 0 1 0 0 18a9 9 0 0 0 0-18M8 12l3 3 5-6",
    warning: "M12 4l9.5 16h-19zM12 10v4M12 17h.01",
    forbidden: "M5 11h14v10H5zM8 11V7a4 4 0 0 1 8 0v4",
    empty: "M3 13l3-8h12l3 8v6H3zM3 13h5l1 3h6l1-3h5",
    menu: "M4 6h16M4 12h16M4 18h16",
};

/** @typedef {keyof typeof ICONS} Icon */

export const icon = (/** @type {Icon} */ name) =>
    h("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d: ICONS[name] }));

/** @param {string} text @param {Tone} [tone] */
export const badge = (text, tone = "neutral") => h(`span.badge.${tone}`, {}, text);

export const muted = (/** @type {Child} */ text) => h("span.muted", {}, text);

/** A node's message, in which commands are between backticks. */
export const withCommands = (/** @type {string} */ text) => text.split(/`(chronik [^`]*)`/)
    .map((part, index) => part && (index % 2 === 1 ? h("code", {}, part) : name(part)));

/** A name that a client chose: its direction marks must not turn the text around it. */
export const name = (/** @type {string} */ text) => h("bdi", {}, text || muted("(empty)"));

export const topicLink = (/** @type {string} */ topic) =>
    h("a", { href: address("topics", topic) }, name(topic));

export const groupLink = (/** @type {string} */ group) =>
    h("a", { href: address("groups", group) }, name(group));

/** @param {string} label @param {() => unknown} onclick */
export const action = (label, onclick) =>
    h("button", { type: "button", onclick }, label);

/** In a table, where a screen reader must also say what it is about. */
export const rowAction = (
    /** @type {string} */ verb, /** @type {string} */ subject, /** @type {() => unknown} */ onclick,
) => h("button.plain", { type: "button", "aria-label": `${verb} ${subject}`, onclick }, verb);

/** The first of `total` items, one to a line. */
export function lines(/** @type {Child[]} */ items, total = items.length) {
    if (total === 0) return muted(UNKNOWN);
    return h("ul.lines", {}, items.map((item) => h("li", {}, item)),
        total > items.length && h("li.muted", {}, `and ${total - items.length} more`));
}

/** Partitions of topics, as of a member or a transaction. */
export const partitionLines = (/** @type {{topic: string, partitions: number[]}[]} */ topics) =>
    lines(topics.map((one) => [topicLink(one.topic), " ", muted(one.partitions.join(", "))]));

/**
 * A bar beside a figure that says the same.
 * @param {number} share
 * @param {Tone} [tone]
 */
export function bar(share, tone = "info") {
    const width = share > 0 ? Math.max(2, Math.min(100, share * 100)) : 0;
    return h(`svg.bar.${tone}`, { "aria-hidden": "true" },
        h("rect", { width: `${width}%`, height: "100%", rx: 3 }));
}

/** The tone of a disk of which this share is used. */
export const fullness = (/** @type {number} */ used) =>
    (used > 0.9 ? "bad" : used > 0.8 ? "warning" : "info");

/** @param {Child} title @param {Child} summary @param {Child} [actions] */
export const heading = (title, summary, actions) =>
    h("header.heading", {},
        h("div", {}, h("h1", {}, title), h("p.summary", {}, summary)),
        actions && h("div.actions", {}, actions));

/** @param {string} title @param {Child[]} content */
export const card = (title, ...content) =>
    h("section.card", { key: title }, h("h2", {}, title), content);

/** @param {string} label @param {string} page @param {string[]} names @param {string} current */
export const tabs = (label, page, names, current) =>
    h("nav.tabs", { "aria-label": label }, names.map((one) => h("a",
        { href: `${page}?tab=${one}`, "aria-current": one === current && "true" }, words(one))));

/** @param {[label: string, figure: Child, detail?: Child][]} figures */
export const tiles = (figures) =>
    h("dl.tiles", {}, figures.map(([label, figure, detail]) =>
        h("div", {}, h("dt", {}, label), h("dd", {}, figure, detail && h("small", {}, detail)))));

/** @param {string} label @param {Child} control */
export const field = (label, control) =>
    h("label.field", { key: label }, h("span", {}, label), control);

/** @param {[value: string, text: string][]} choices */
export const options = (choices) =>
    choices.map(([value, text]) => h("option", { key: value, value }, text));

/** A form whose fields, by name, go to `submit`. */
export function form(
    /** @type {string} */ kind,
    /** @type {(fields: Record<string, string>) => unknown} */ submit,
    /** @type {Child[]} */ ...content
) {
    const onsubmit = (/** @type {SubmitEvent} */ event) => {
        event.preventDefault();
        const data = new FormData(/** @type {HTMLFormElement} */ (event.target));
        submit(Object.fromEntries([...data].map(([key, value]) => [key, String(value)])));
    };
    return h(`form.${kind}`, { onsubmit }, content);
}

/** @param {Tone} tone @param {Child} text */
export const notice = (tone, text) =>
    h(`p.notice.${tone}`, { role: tone === "bad" ? "alert" : "status" }, text);

/** How to undo what a dialog has just done, if it can be. */
export const undoAdvice = (/** @type {string | undefined} */ command) => command && h("p", {},
    "To undo it, open ", h("a", { href: address("undo") }, "Undo"), ", or run ",
    h("code", {}, command), ".");

/** @param {Icon} symbol @param {string} title @param {Child} text @param {Child} [action] */
export const placeholder = (symbol, title, text, action) =>
    h("div.placeholder", {}, icon(symbol), h("p.title", {}, title), h("p", {}, text), action);

export const loading = () =>
    h("div.loading", { role: "status", "aria-label": "Loading" }, h("i"), h("i"), h("i"));

/** @param {import("./api.js").Failure} failure @param {() => unknown} retry */
export function failed(failure, retry) {
    const again = h("button", { type: "button", onclick: retry }, "Try again");
    const content = failure.status === 403
        ? placeholder("forbidden", "Not allowed", failure.message, again)
        : failure.status === 404
            ? placeholder("empty", "Not found", failure.message)
            : placeholder("warning", "Could not load this", failure.message, again);
    return h("div", { role: "alert" }, content);
}

/**
 * A resource in whichever state it is, and what is missing from it.
 * @template {object} T
 * @param {import("./visit.js").Resource<T>} resource
 * @param {(data: T) => Child} view
 * @returns {Child}
 */
export function show(resource, view) {
    const { state } = resource;
    if (state.is === "loading") return loading();
    if (state.is === "failed") return failed(state.failure, () => resource.reload());
    const { missing_nodes: missing = [], complete } =
        /** @type {{missing_nodes?: number[], complete?: boolean}} */ (state.data);
    return [
        state.is === "stale"
            && notice("bad", `These figures are out of date. ${state.failure.message}`),
        missing.length > 0 && notice("warning", `No response from node ${missing.join(", ")}. `
            + "What it leads or coordinates is left out of these figures."),
        missing.length === 0 && complete === false
            && notice("warning", "Some coordinators are not ready. Their groups are left out."),
        view(state.data),
    ];
}
