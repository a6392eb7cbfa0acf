// Keys, values and headers: decoded ones and JSON indented, other text as it is, and anything else
// in hexadecimal.

import { h } from "./dom.js";
import { bytes } from "./format.js";
import { badge, muted, name, notice } from "./parts.js";
import { address } from "./visit.js";

const PREVIEW_CHARACTERS = 200;
const PREVIEW_BYTES = 24;
/** Longer JSON is shown as plain text: an element for each token would stall the page. */
const JSON_CHARACTERS = 100000;
const DEEPEST_INDENT = 24;
const TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;

/** A short Protobuf message is often valid UTF-8, but not text. */
const CONTROL = /(?![\t\n\r])\p{Cc}/u;

const isText = (/** @type {Api.Bytes} */ payload) =>
    payload.encoding === "utf8" && !CONTROL.test(payload.data);

export const bytesOf = (/** @type {Api.Bytes} */ { encoding, data }) => (encoding === "utf8"
    ? new TextEncoder().encode(data) : Uint8Array.from(atob(data), (one) => one.charCodeAt(0)));

/** JSON with the characters for the escapes of letters, such as that of "é". */
const unescaped = (/** @type {string} */ json) =>
    json.replace(/\\(?:u([0-9a-fA-F]{4})|.)/g, (escape, digits) =>
        (parseInt(digits, 16) >= 0xa0 ? String.fromCharCode(parseInt(digits, 16)) : escape));

/** For a table. */
export function preview(/** @type {Api.Payload | null} */ payload) {
    if (!payload || (payload.size === 0 && !payload.decoded)) {
        return muted(payload ? "(empty)" : "null");
    }
    const shown = payload.decoded ? payload.decoded.json : payload;
    if (payload.decoded || (isText(payload) && !payload.problem)) {
        const start = shown.data.slice(0, 6 * PREVIEW_CHARACTERS);
        const text = /^\s*[{[]/.test(start) ? unescaped(start) : start;
        return h("code.preview", {}, text.slice(0, PREVIEW_CHARACTERS));
    }
    const more = payload.size > PREVIEW_BYTES ? " …" : "";
    return h("code.preview.binary", {}, payload.problem && [badge("Not decoded", "warning"), " "],
        hex(bytesOf(payload).slice(0, PREVIEW_BYTES)) + more);
}

/** All of it, on one line if it fits. */
export function inline(/** @type {Api.Bytes | null} */ payload) {
    if (!payload || payload.size === 0) return preview(payload);
    const more = payload.truncated && muted(` … of ${bytes(payload.size)}`);
    return isText(payload)
        ? h("code", {}, payload.data, more) : h("code.binary", {}, hex(bytesOf(payload)), more);
}

/**
 * All of it, under a title that names its format and size.
 * @param {string} title @param {Api.Payload | null} payload @param {boolean} isHex
 */
export function block(title, payload, isHex) {
    if (!payload || (payload.size === 0 && !payload.decoded)) {
        return h("section.payload", {}, h("h3", {}, title), preview(payload));
    }
    const { decoded, problem } = payload;
    const shown = decoded && !isHex ? decoded.json : payload;
    const format = isHex || problem || (!decoded && !isText(payload))
        ? "Binary" : isJSON(shown.data) ? "JSON" : "Text";
    const content = format === "Binary" ? dump(bytesOf(payload))
        : format === "JSON" ? layOut(unescaped(shown.data), coloured) : shown.data;
    return h("section.payload", {},
        h("h3", {}, title, badge(decoded ? decoded.type : format), muted(bytes(payload.size)),
            shown.truncated && badge("Truncated", "warning"),
            decoded && muted([
                h("a", {
                    href: `${address("schemas", decoded.subject)}?version=${decoded.version}`,
                }, name(decoded.subject)),
                `, version ${decoded.version}, id ${decoded.schema_id}`,
                decoded.message && [", ", name(decoded.message)],
            ])),
        problem && notice("warning", `Not decoded: ${problem}`),
        decoded?.warning && notice("warning", `Decoded, but ${decoded.warning}.`),
        h(`pre.${format.toLowerCase()}`, {}, content));
}

/** Valid JSON, as indented text. */
export const indented = (/** @type {string} */ json) => layOut(json, (token) => token).join("");

/** @param {string} token @param {boolean} isName */
const coloured = (token, isName) =>
    h(isName ? "span.member" : token.startsWith('"') ? "span.string" : "span.literal", {}, token);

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

/**
 * Works on the text's own tokens: parsed values would lose long numbers and repeated keys.
 * @template T
 * @param {string} json
 * @param {(token: string, isName: boolean) => T} leaf
 */
function layOut(json, leaf) {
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
        return leaf(token, tokens[index + 1] === ":");
    });
}

/** @param {Uint8Array} binary */
function hex(binary) {
    return Array.from(binary, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** Position, bytes and printable characters, with as many bytes to a line as the window fits. */
function dump(/** @type {Uint8Array} */ binary) {
    const width = window.innerWidth < 720 ? 8 : 16;
    const rows = [];
    for (let start = 0; start < binary.length; start += width) {
        const row = binary.slice(start, start + width);
        rows.push([
            start.toString(16).padStart(5, "0"),
            hex(row).padEnd(3 * width - 1),
            String.fromCharCode(...row).replace(/[^ -~]/g, "."),
        ].join("  "));
    }
    return rows.join("\n");
}
