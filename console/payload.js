// Keys, values and headers: decoded ones and JSON indented, other text as it is, and anything else
// in hexadecimal.

import { h } from "./dom.js";
import { bytes } from "./format.js";
import { badge, muted, name, notice } from "./parts.js";
import { address } from "./visit.js";

const PREVIEW_CHARACTERS = 600;
const PREVIEW_BYTES = 96;
/** A longer word breaks anywhere, so that the limit on a preview's lines holds. */
const WORD_CHARACTERS = 48;
/** Longer JSON is shown as plain text: an element for each token would stall the page. */
const JSON_CHARACTERS = 100000;
const DEEPEST_INDENT = 24;
const TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;

/**
 * The choices of a decoder; the last three are for keys.
 * @type {[value: Api.Decoder, text: string][]}
 */
export const DECODERS = [
    ["auto", "Automatic"], ["text", "Text"], ["json", "JSON"], ["hex", "Hexadecimal"],
    ["schema", "Registry schema"], ["protobuf", "Protobuf, no schema"],
    ["int16", "16-bit integer"], ["int32", "32-bit integer"], ["int64", "64-bit integer"],
    ["float", "Float"], ["double", "Double"], ["uuid", "UUID"],
    ["time_window", "Time window"], ["window_store", "Window store"],
    ["session_window", "Session window"],
];

/** A short Protobuf message is often valid UTF-8, but not text. */
const CONTROL = /(?![\t\n\r])\p{Cc}/u;

export const isText = (/** @type {Api.Bytes} */ payload) =>
    payload.encoding === "utf8" && !CONTROL.test(payload.data);

export const bytesOf = (/** @type {Api.Bytes} */ { encoding, data }) => (encoding === "utf8"
    ? new TextEncoder().encode(data) : Uint8Array.from(atob(data), (one) => one.charCodeAt(0)));

/** JSON with the characters for the escapes of letters, such as that of "é". */
const unescaped = (/** @type {string} */ json) =>
    json.replace(/\\(?:u([0-9a-fA-F]{4})|.)/g, (escape, digits) =>
        (parseInt(digits, 16) >= 0xa0 ? String.fromCharCode(parseInt(digits, 16)) : escape));

/** @param {Api.Payload | null} payload @returns {payload is Api.Payload} */
const hasContent = (payload) =>
    payload !== null && Boolean(payload.size > 0 || payload.decoded || payload.display?.data);

/**
 * The text that a payload is shown as; null if it is shown as bytes.
 * @param {Api.Payload} payload
 * @returns {{data: string, truncated: boolean} | null}
 */
export function textOf(payload) {
    if (payload.decoded) return payload.decoded.json;
    if (payload.display) return payload.display.decoder === "hex" ? null : payload.display;
    return isText(payload) && !payload.problem ? payload : null;
}

/**
 * Lets a line end at a space, or between the fields of JSON or CSV. A browser would also end one
 * at the hyphens of a date or an id.
 */
const wrappable = (/** @type {string} */ text) => text.split(/(?<=,|":)/).map((field) => [
    field.split(/(\s)/).map((word) => (word.includes("-") && word.length <= WORD_CHARACTERS
        ? h("span.word", {}, word) : word)),
    h("wbr"),
]);

/** For a table. `isGuess` says that no decoder was chosen, so a number is shown with its bytes. */
export function preview(/** @type {Api.Payload | null} */ payload, isGuess = true) {
    if (!hasContent(payload)) return muted(payload ? "(empty)" : "null");
    const { display, decoded, problem } = payload;
    const mark = problem && [badge("Not decoded", "warning"), " "];
    const more = payload.size > PREVIEW_BYTES ? " …" : "";
    const binary = hex(bytesOf(payload).slice(0, PREVIEW_BYTES)) + more;
    const shown = display || textOf(payload);
    if (!shown) return h("code.preview.binary", { title: problem }, mark, binary);
    const start = shown.data.slice(0, 6 * PREVIEW_CHARACTERS);
    const text = display?.decoder !== "text" && /^\s*[{[]/.test(start) ? unescaped(start) : start;
    return h("code.preview", { title: problem }, wrappable(text.slice(0, PREVIEW_CHARACTERS)),
        isGuess && display && !decoded && [" ", h("small.muted", {}, mark, binary)]);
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
 * @param {import("./dom.js").Child} actions
 */
export function block(title, payload, isHex, actions) {
    if (!hasContent(payload)) {
        return h("section.payload", {}, h("h3", {}, title), preview(payload));
    }
    const { decoded, display, problem } = payload;
    const text = isHex ? null : textOf(payload);
    const format = !text ? "Binary"
        : display?.decoder !== "text" && isJSON(text.data) ? "JSON" : "Text";
    const content = !text ? dump(bytesOf(payload))
        : format === "JSON" ? colouredJSON(text.data, decoded && display)
            : decoded && display ? display.data : text.data;
    const decoder = text && DECODERS.find(([value]) => value === display?.decoder);
    return h("section.payload", {},
        h("h3", {}, title, badge(decoded ? decoded.type : decoder ? decoder[1] : format),
            muted(bytes(payload.size)),
            (text || payload).truncated && badge("Truncated", "warning"),
            decoded && muted([
                h("a", {
                    href: `${address("schemas", decoded.subject)}?version=${decoded.version}`,
                }, name(decoded.subject)),
                `, version ${decoded.version}, id ${decoded.schema_id}`,
                decoded.message && [", ", name(decoded.message)],
            ]),
            actions),
        problem && notice("warning", `Not decoded: ${problem}`),
        decoded?.warning && notice("warning", `Decoded, but ${decoded.warning}.`),
        h(`pre.${format.toLowerCase()}`, {}, content));
}

/** Valid JSON, as indented text. */
export const indented = (/** @type {string} */ json) => layOut(json, (token) => token).join("");

/** @param {string} token @param {boolean} isName */
const coloured = (token, isName) =>
    h(isName ? "span.member" : token.startsWith('"') ? "span.string" : "span.literal", {}, token);

/**
 * @param {string} json
 * @param {{data: string}} [withTimes] The same tokens, with strings for numbers that are times.
 */
function colouredJSON(json, withTimes) {
    const times = unescaped(withTimes?.data || "").match(TOKEN) || [];
    return layOut(unescaped(json), (token, isName, index) => [
        coloured(token, isName),
        /^-?\d/.test(token) && /^".*"$/.test(times[index] || "")
            && [" ", h("time.muted", {}, `(${times[index].slice(1, -1)})`)],
    ]);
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

/**
 * Works on the text's own tokens: parsed values would lose long numbers and repeated keys.
 * @template T
 * @param {string} json
 * @param {(token: string, isName: boolean, index: number) => T} leaf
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
        return leaf(token, tokens[index + 1] === ":", index);
    });
}

/** @param {Uint8Array} binary */
export function hex(binary, separator = " ") {
    return Array.from(binary, (byte) => byte.toString(16).padStart(2, "0")).join(separator);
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
