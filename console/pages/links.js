// The links to other clusters: their state, their lag, and what is wrong.

import { request } from "../api.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import {
    badge, card, heading, lines, muted, name, notice, placeholder, show, tiles, topicLink,
} from "../parts.js";
import { Listing, table } from "../table.js";
import { address } from "../visit.js";

/** @typedef {Api.Operations["GET links"]["response"]["links"][number]} Link */
/** @typedef {Link["topics"][number]} Mirror */

/** @type {import("../visit.js").Page} */
export function linksPage(visit) {
    const listing = new Listing(visit, "links");
    const list = visit.watch(() => request("GET links"));
    const advice = ["Create one with ", h("code", {}, "chronik link create"), "."];
    return () => [
        heading("Links", "The clusters whose topics this one mirrors."),
        show(list, ({ links }) => [
            links.map((link) => link.problems.map((problem) =>
                notice("warning", [name(link.name), ": ", name(problem)]))),
            h("section.card", {},
                listing.view(links, links.length, (link) => link.name, LINK_COLUMNS, advice)),
        ]),
    ];
}

/** @type {import("../visit.js").Page} */
export function linkPage(visit, linkName) {
    const listing = new Listing(visit, "topics");
    const list = visit.watch(() => request("GET links"));
    return () => [
        heading(name(linkName), "A link. Its topics are read-only until they are promoted.",
            listing.searchField()),
        show(list, ({ links }) => {
            const link = links.find((one) => one.name === linkName);
            return link ? details(link, listing) : placeholder("empty", "No such link",
                h("a", { href: address("links") }, "Go to the links"));
        }),
    ];
}

/** @param {Link} link @param {Listing} listing */
function details(link, listing) {
    const search = listing.search.toLowerCase();
    const topics = link.topics.filter((topic) => topic.name.toLowerCase().includes(search))
        .sort((a, b) => Number(hasFailed(b)) - Number(hasFailed(a)) || (b.lag || 0) - (a.lag || 0));
    const throttle = link.bytes_per_second > 0 && `of ${format.byteRate(link.bytes_per_second)}`;
    return [
        link.problems.map((problem) => notice("warning", name(problem))),
        tiles([
            ["State", linkState(link), ["from ", name(link.source_cluster_id)]],
            ["Lag", lag(link), link.lag === null ? lastContact(link) : "offsets"],
            ["Copying", format.byteRate(link.copy_bytes_per_second), throttle],
            ["Time left", format.seconds(link.seconds_left)],
        ]),
        h("section.card", {}, listing.view(listing.slice(topics), topics.length,
            (topic) => topic.name, TOPIC_COLUMNS, "The source has none that the filters match.")),
        differences(link),
    ];
}

/** What the link's last round found; those that stop a planned cut-over come first.
 * @param {Link} link */
function differences(link) {
    const lasting = (link.differences || []).filter((one) => one.resolution !== "waiting")
        .sort((a, b) => Number(b.stops) - Number(a.stops));
    return lasting.length > 0 && card("What a cut-over would not carry",
        table("differences", lasting, (one) => one.id + one.detail, DIFFERENCE_COLUMNS));
}

const lag = (/** @type {Link | Mirror} */ one) =>
    (one.lag === null ? "Unknown" : format.count(one.lag));

const lastContact = (/** @type {Link | Mirror} */ { last_contact_ms: time }) =>
    (time === null ? "The last contact is not known" : `Last contact at ${format.dateTime(time)}`);

const hasFailed = (/** @type {Mirror} */ topic) => topic.state === "failed";

/** @param {Link} link */
function linkState(link) {
    const failed = link.topics.filter(hasFailed).length;
    if (failed > 0) return badge(`${format.plural(failed, "topic")} failed`, "bad");
    if (link.state !== "active") return badge(format.words(link.state), TONES[link.state]);
    const isDelayed = link.problems.length > 0 || link.lag === null;
    return isDelayed ? badge("Delayed", "warning") : badge("Active", "good");
}

/** @param {Mirror} topic */
function topicState(topic) {
    if (topic.state === "mirroring" && topic.lag === null) return badge("Delayed", "warning");
    return badge(format.words(topic.state), TONES[topic.state]);
}

/** @type {Record<string, import("../parts.js").Tone>} */
const TONES = {
    mirroring: "good", paused: "warning", failed: "bad", rejoining: "info", promoting: "info",
};

/** @type {import("../table.js").Column<Link>[]} */
const LINK_COLUMNS = [
    {
        title: "Link",
        cell: (link) => h("a", { href: address("links", link.name) }, name(link.name)),
    },
    { title: "State", cell: linkState },
    {
        title: "Source",
        cell: ({ bootstrap }) =>
            lines(bootstrap.slice(0, 3).map((one) => h("code", {}, one)), bootstrap.length),
    },
    { title: "Topics", kind: "number", cell: (link) => format.count(link.topics.length) },
    { title: "Lag", kind: "number", cell: lag },
    { title: "Copying", kind: "number", cell: (one) => format.byteRate(one.copy_bytes_per_second) },
    { title: "Time left", kind: "number", cell: (link) => format.seconds(link.seconds_left) },
];

/** @type {import("../table.js").Column<Mirror>[]} */
const TOPIC_COLUMNS = [
    { title: "Topic", cell: (topic) => topicLink(topic.name) },
    { title: "State", cell: topicState },
    { title: "Partitions", kind: "number", cell: (topic) => format.count(topic.partition_count) },
    { title: "Lag", kind: "number", cell: lag },
    { title: "Note", isWide: true, cell: note },
];

/** @type {import("../table.js").Column<NonNullable<Link["differences"]>[number]>[]} */
const DIFFERENCE_COLUMNS = [
    { title: "Difference", cell: (one) => h("code", {}, one.id) },
    { title: "Effect", cell: (one) => badge(format.words(one.effect), one.stops ? "bad" : "info") },
    { title: "Detail", isWide: true, cell: (one) => name(one.detail) },
    { title: "Remedy", isWide: true, cell: (one) => name(one.remedy) },
];

/** @param {Mirror} topic */
function note(topic) {
    const { error, promotion } = topic;
    if (error) return name(error);
    if (!promotion) return topic.lag === null ? lastContact(topic) : muted(format.UNKNOWN);
    const time = format.dateTime(promotion.time_ms);
    const lost = promotion.lost === null
        ? `unknown, at least ${format.count(promotion.lost_at_least)}`
        : format.count(promotion.lost);
    return promotion.forced
        ? `Failed over at ${time}. Offsets lost: ${lost}. `
            + `Transactions aborted: ${format.count(promotion.aborted_count)}.`
        : `Promoted at ${time}.`;
}
