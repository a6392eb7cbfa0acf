// The dialogs that create, configure, grow and delete a topic.

import { openChange, optionalNumber, pairs, row, textArea, textField } from "../change.js";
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
