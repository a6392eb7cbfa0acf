// One topic: its messages, partitions, groups and configuration.

import { request } from "../api.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import {
    action, badge, card, groupLink, heading, name, notice, placeholder, show, tabs, tiles,
} from "../parts.js";
import { Listing, table } from "../table.js";
import { address } from "../visit.js";
import { configurationTable } from "./configuration.js";
import { topicPlots, topicRate } from "./history.js";
import { MessageViewer } from "./messages.js";
import { openProduce } from "./produce.js";
import { tableSection } from "./tables.js";
import {
    openConfigure, openDelete, openDeleteRecords, openGrow, openReassign,
} from "./topic-changes.js";
import { recordCount, topicBadges } from "./topics.js";

const TABS = ["messages", "traffic", "partitions", "groups", "configuration"];

/** @typedef {import("./configuration.js").Entry} Entry */

/** @type {import("../visit.js").Page} */
export function topicPage(visit, topic) {
    const details = visit.watch(() => request("GET topics/{topic}", { topic }));
    const listing = new Listing(visit, "partitions");
    /**
     * An address with a page number and no tab names a page of the partitions.
     * @param {Api.TopicDetails} data
     */
    const tab = (data) => TABS.find((one) => one === visit.query.get("tab"))
        || (data.may_read && !visit.query.has("page") ? "messages" : "partitions");
    /**
     * It reads records only once it is shown.
     * @type {MessageViewer | undefined}
     */
    let viewer;
    /**
     * It is asked for only if the topic has a table.
     * @type {import("../visit.js").Resource<Api.TableDetails> | undefined}
     */
    let ownTable;
    function tableCard() {
        ownTable = ownTable || visit.watch(() => request("GET table", { topic }));
        return card("Table", show(ownTable, tableSection));
    }
    const plots = topicPlots(visit.redraw);
    const done = () => visit.reload();
    const reread = () => {
        if (viewer && !viewer.isTailing) viewer = undefined;
        done();
    };
    /** @param {Entry} entry */
    const edit = (entry) => openConfigure(topic, entry, done);

    /** @param {Api.TopicDetails} data */
    const actions = ({ may, topic: figures }) => [
        may.produce && action("Produce…",
            () => openProduce(figures, visit.may("describe_schemas"), reread)),
        may.configure && action("Configure…", () => edit({ name: "", value: "" })),
        may.add_partitions && action("Add partitions…", () => openGrow(figures, done)),
        may.reassign && action("Replicas…", () => openReassign(figures, done)),
        may.delete_records && action("Delete records…", () => openDeleteRecords(topic, reread)),
        may.delete && action("Delete…", () => openDelete(topic)),
    ];

    /** @param {Api.TopicDetails} data */
    function content(data) {
        if (viewer && (tab(data) !== "messages" || !viewer.isCurrent)) viewer.stopTail();
        switch (tab(data)) {
            case "messages":
                if (!data.may_read) {
                    return placeholder("forbidden", "Not allowed",
                        "Reading messages needs a user with Read on this topic.");
                }
                if (!viewer || !viewer.isCurrent) {
                    viewer = new MessageViewer(visit, topic, data.topic.partitions);
                }
                return viewer.view(data.topic.partitions, !data.may.produce ? null : (record) =>
                    openProduce(data.topic, visit.may("describe_schemas"), reread, record));
            case "traffic":
                return h("div.pager", {}, h("span", {},
                    "The last 15 minutes. A gap means that a node's figures are missing."));
            case "groups": return groups(data.topic);
            case "configuration":
                return configuration(data.configuration, data.may.configure ? edit : null);
            default:
                return [
                    data.topic.one_replica && notice("warning", [
                        "With one replica, one node's failure stops or loses a partition. Run ",
                        h("code", {}, `chronik cluster reassign ${topic} --to NODE,NODE,NODE`),
                        " with the ids of three nodes."]),
                    listing.view(listing.slice(data.partitions), data.partitions.length,
                        (partition) => partition.partition, PARTITION_COLUMNS, ""),
                ];
        }
    }

    return () => [
        heading(name(topic), [
            h("a", { href: address("topics") }, "All topics"),
            "data" in details.state && topicBadges(details.state.data.topic),
        ], "data" in details.state && actions(details.state.data)),
        show(details, (data) => [
            totals(data.topic),
            data.has_table && tableCard(),
            h("section.card", {},
                tabs("Views of the topic", address("topics", topic), TABS, tab(data)),
                content(data)),
            tab(data) === "traffic" && plots(data.history),
        ]),
    ];
}

/** @param {Api.Topic} topic */
const totals = (topic) => tiles([
    ["Partitions", format.count(topic.partitions),
        `${format.plural(topic.replication_factor, "replica")} each`],
    ["Records", recordCount(topic), topic.records_upper_bound && "counted in offsets"],
    ["Size", format.bytes(topic.size_bytes), "before replication"],
    ["In", topicRate(topic, topic.bytes_in_per_second), topic.records_in_per_second !== null
        && `${format.compact(topic.records_in_per_second)} records/s`],
    ["Out", topicRate(topic, topic.bytes_out_per_second)],
]);

/** @type {import("../table.js").Column<Api.Partition>[]} */
const PARTITION_COLUMNS = [
    { title: "Partition", cell: (one) => `Partition ${one.partition}` },
    {
        title: "Leader",
        cell: (one) => (one.leader === null ? badge("None", "bad") : `Node ${one.leader}`),
    },
    {
        title: "Replicas",
        cell: (one) => one.replicas.map((node) => (one.in_sync_replicas.includes(node)
            ? badge(String(node)) : badge(`${node} out of sync`, "warning"))),
    },
    { title: "Start offset", kind: "number", cell: (one) => one.start_offset || format.UNKNOWN },
    { title: "End offset", kind: "number", cell: (one) => one.end_offset || format.UNKNOWN },
    { title: "Size", kind: "number", cell: (one) => format.bytes(one.size_bytes) },
];

/** @param {Api.Topic} topic */
function groups(topic) {
    if (topic.group_count === 0) {
        return placeholder("empty", "No groups", "No group that you may see has offsets here.");
    }
    return [
        table("Groups", topic.groups, (one) => one.group, [
            { title: "Group", cell: (one) => groupLink(one.group) },
            { title: "Lag", kind: "number", cell: (one) => format.count(one.lag) },
        ]),
        topic.group_count > topic.groups.length && notice("info",
            `These are the ${topic.groups.length} of ${topic.group_count} that lag most.`),
    ];
}

/**
 * @param {Api.TopicDetails["configuration"]} entries
 * @param {((entry: Entry) => void) | null} edit
 */
function configuration(entries, edit) {
    if (!entries) {
        return placeholder("forbidden", "Not allowed",
            "The configuration needs a user with DescribeConfigs on this topic.");
    }
    return configurationTable(entries, edit);
}
