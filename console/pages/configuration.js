// The configuration of a topic or a share group, and the fields that change a key.

import { row, textField } from "../change.js";
import { h } from "../dom.js";
import * as format from "../format.js";
import { badge, muted, rowAction } from "../parts.js";
import { table } from "../table.js";

/** @typedef {{name: string, value: string | null}} Entry */

/**
 * The keys that are set come first.
 * @param {(Entry & {source: string, description?: string | null})[]} entries
 * @param {((entry: Entry) => void) | null} edit
 */
export function configurationTable(entries, edit) {
    const isDefault = (/** @type {{source: string}} */ entry) => Number(entry.source === "default");
    const changedFirst = [...entries].sort((one, other) => isDefault(one) - isDefault(other));
    return table("Configuration", changedFirst, (entry) => entry.name, [
        {
            title: "Name",
            cell: (entry) => [h("code", {}, entry.name),
                entry.description && h("small.description", {}, entry.description)],
        },
        {
            title: "Value",
            cell: (entry) => [h("code", {}, entry.value || muted(format.UNKNOWN)),
                edit && rowAction("Edit", entry.name, () => edit(entry))],
        },
        {
            title: "Source",
            cell: (entry) =>
                (isDefault(entry) ? muted("Default") : badge(format.words(entry.source), "info")),
        },
    ]);
}

export const entryFields = (/** @type {Entry} */ entry) => row(
    textField("Key", "name", { required: true, value: entry.name }),
    textField("Value", "value", { value: entry.value || "", placeholder: "Inherit" }));
