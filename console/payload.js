// Keys, values and headers: JSON indented, other text as it is, and anything else in hexadecimal.

import { h } from "./dom.js";
import { bytes } from "./format.js";
import { badge, muted } from "./parts.js";

const PREVIEW_CHARACTERS = 200;
const PREVIEW_BYTES = 24;
/** Longer JSON is shown as plain text: an element for each token would stall the page. */
const JSON_CHARACTERS = 100000;
const DEEPEST_INDENT = 24;
const TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;

/** One line, for a table. */
export function preview(/** @type {Api.Bytes | null} */ payload) {
    if (!payload || payload.size === 0) return muted(payload ? "(empty)" : "null");
    if (payload.encoding === "utf8") {
        return h("code.preview", {}, payload.data.slice(0, PREVIEW_CHARACTERS));
    }
    const more = payload.size > PREVIEW_BYTES ? " …" : "";
    return h("code.preview.binary", {}, hex(atob(payload.data).slice(0, PREVIEW_BYTES)) + more);
}

/** All of it, on one line if it fits. */
export function inline(/** @type {Api.Bytes | null} */ payload) {
    if (!payload || payload.size === 0) return preview(payload);
    const more = payload.truncated && muted(` … of ${bytes(payload.size)}`);
    return payload.encoding === "utf8"
        ? h("code", {}, payload.data, more)
        : h("code.binary", {}, hex(atob(payload.data)), more);
}

/** All of it, under a title that names its format and size. */
export function block(/** @type {string} */ title, /** @type {Api.Bytes | null} */ payload) {
    if (!payload || payload.size === 0) {
        return h("section.payload", {}, h("h3", {}, title), preview(payload));
    }
    const { data } = payload;
    const format = payload.encoding === "base64" ? "Binary" : isJSON(data) ? "JSON" : "Text";
    const content = format === "Binary" ? dump(atob(data))
        : format === "JSON" ? indent(data) : data;
    return h("section.payload", {},
        h("h3", {}, title, badge(format), muted(bytes(payload.size)),
            payload.truncated && badge("Truncated", "warning")),
        h(`pre.${format.toLowerCase()}`, {}, content));
}

/** @param {string} text */
function isJSON(text) {
    if (text.length > JSON_CHARACTERS || !/^\s*[{[]/.test(text)) return false;
    try {
        JSON.parse(text);
        return true;
    } catch (error) {
        return false;
    }
}

/** Works on the text's own tokens: parsed values would lose long numbers and repeated keys. */
function indent(/** @type {string} */ json) {
    const tokens = json.match(TOKEN) || [];
    let depth = 0;
    const newLine = () => `\n${"  ".repeat(Math.min(depth, DEEPEST_INDENT))}`;
    return tokens.map((token, index) => {
        switch (token) {
            case "{": case "[":
                depth++;
                return token + newLine();
            case "}": case "]":
                depth--;
                return newLine() + token;
            case ",": return token + newLine();
            case ":": return ": ";
        }
        if (tokens[index + 1] === ":") return h("span.member", {}, token);
        return h(token.startsWith('"') ? "span.string" : "span.literal", {}, token);
    });
}

/** @param {string} binary One character for each byte. */
function hex(binary) {
    return Array.from(binary, (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");
}

/** Position, bytes and printable characters, with as many bytes to a line as the window fits. */
function dump(/** @type {string} */ binary) {
    const width = window.innerWidth < 720 ? 8 : 16;
    const rows = [];
    for (let start = 0; start < binary.length; start += width) {
        const row = binary.slice(start, start + width);
        rows.push([
            start.toString(16).padStart(5, "0"),
            hex(row).padEnd(3 * width - 1),
            row.replace(/[^ -~]/g, "."),
        ].join("  "));
    }
    return rows.join("\n");
}
