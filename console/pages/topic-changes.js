// The dialogs that create, change and delete a topic, and delete its records.

import {
    choiceField, numbers, numbersField, openChange, optionalNumber, pairs, row, textArea, textField,
} from "../change.js";
import * as format from "../format.js";
import { position, positionField } from "../position.js";
import { table } from "../table.js";
import { entryFields } from "./configuration.js";

const COUNT = { type: "number", min: 1, placeholder: "Default" };

export const openCreate = (/** @type {() => void} */ done) => openChange({
    title: "Create a topic", operation: "POST topic/create", submit: "Create", done,
    fields: () => [
        textField("Name", "topic", { required: true, maxlength: 249 }),
        row(textField("Partitions", "partitions", COUNT), textField("Replicas", "replicas", COUNT)),
        textArea("Configuration", "configuration", { placeholder: "retention.ms=7d, one a line" }),
    ],
    body: (fields) => ({
        topic: fields.topic, partitions: optionalNumber(fields.partitions),
        replication_factor: optionalNumber(fields.replicas),
        configuration: pairs(fields.configuration),
    }),
});

/**
 * @param {string} topic
 * @param {{name: string, value: string | null}} entry
 * @param {() => void} done
 */
export const openConfigure = (topic, entry, done) => openChange({
    title: "Configure the topic", operation: "POST topic/configure", confirm: "Apply", done,
    fields: () => entryFields(entry),
    body: ({ name, value }) => ({ topic, configuration: [{ name, value: value || null }] }),
});

/** @param {Api.Topic} topic @param {() => void} done */
export const openGrow = (topic, done) => openChange({
    title: "Add partitions", operation: "POST topic/add-partitions", done,
    fields: () => textField("Partitions in all", "partitions",
        { type: "number", required: true, min: topic.partitions + 1, value: topic.partitions + 1 }),
    body: (fields) => ({ topic: topic.name, partitions: Number(fields.partitions) }),
});

export const openDelete = (/** @type {string} */ topic) => openChange({
    title: "Delete the topic", operation: "POST topic/delete", body: () => ({ topic }),
    leaveTo: "topics",
});

/** @param {string} topic @param {() => void} done */
export const openDeleteRecords = (topic, done) => openChange({
    title: "Delete records", operation: "POST topic/delete-records", done,
    fields: ({ before = "time" }) => row(
        choiceField("Records", "before",
            [["time", "Before a time"], ["offset", "Before an offset"], ["end", "All"]]),
        positionField(before), numbersField("Partitions", "partitions", { placeholder: "All" })),
    body: (fields) => ({
        topic, partitions: numbers(fields.partitions), ...position(fields),
        before: /** @type {"time" | "offset" | "end"} */ (fields.before),
    }),
});

/** @param {Api.Topic} topic @param {() => void} done */
export const openReassign = (topic, done) => openChange({
    title: "Change replicas", operation: "POST topic/reassign", done,
    fields: ({ by }) => row(
        choiceField("Choose", "by", [["count", "How many"], ["nodes", "Which nodes"]]),
        by === "nodes"
            ? numbersField("Nodes", "nodes", { required: true, placeholder: "1, 2, 3" })
            : textField("Replicas", "replicas",
                { type: "number", required: true, min: 1, value: topic.replication_factor }),
        numbersField("Partitions", "partitions", { placeholder: "All" })),
    body: (fields) => ({
        topic: topic.name, partitions: numbers(fields.partitions), nodes: numbers(fields.nodes),
        replication_factor: optionalNumber(fields.replicas),
    }),
    figures: ({ nodes = [] }) => nodes.length > 0 && table("Changes", nodes, (one) => one.id, [
        { title: "Node", cell: (one) => `Node ${one.id}` },
        { title: "Gains", kind: "number", cell: (one) => format.plural(one.added, "replica") },
        { title: "To copy", kind: "number", cell: (one) => format.bytes(one.added_bytes) },
        { title: "Loses", kind: "number", cell: (one) => format.plural(one.removed, "replica") },
        { title: "Frees", kind: "number", cell: (one) => format.bytes(one.removed_bytes) },
    ]),
});
