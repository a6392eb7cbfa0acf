// The registry's subjects, and one subject's versions with the differences between them.

import { request } from "../api.js";
import { choiceField, openChange, row, textArea, textField } from "../change.js";
import { difference } from "../diff.js";
import { escapeInvisible, h } from "../dom.js";
import * as format from "../format.js";
import {
    action, badge, card, field, heading, muted, name, notice, options, show, tiles,
} from "../parts.js";
import { indented } from "../payload.js";
import { Listing, table } from "../table.js";
import { address } from "../visit.js";

/** Unchanged lines that are shown around a difference. */
const CONTEXT_LINES = 6;
/** An element for each of more lines would stall the page. */
const MAX_LINES = 5000;
const LEVELS = [
    "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE",
    "NONE",
];

/** @param {string} subject @param {number} [version] */
const subjectLink = (subject, version) =>
    h("a", { href: address("schemas", subject) + (version ? `?version=${version}` : "") },
        name(subject));

/** The context that a subject names, as `:.plant:orders-value` does. */
const contextOf = (/** @type {string} */ subject) => /^:(\.[^:]*):/.exec(subject)?.[1];

/**
 * A reference without a context is in its schema's.
 * @param {string} target @param {string} from
 */
function referenced(target, from) {
    const context = contextOf(target) || contextOf(from) || ".";
    const plain = target.replace(/^:\.[^:]*:/, "");
    return context === "." ? plain : `:${context}:${plain}`;
}

/** @type {import("../visit.js").Page} */
export function schemasPage(visit) {
    const listing = new Listing(visit, "subjects");
    const deleted = () => visit.query.has("deleted");
    const list = visit.watch(() =>
        request("GET subjects", { ...listing.range, deleted: deleted() }));
    const onclick = () => visit.set({ deleted: deleted() ? "" : "1", page: "" });
    return () => [
        heading("Schemas", "The registry's subjects, each with its latest version.", [
            listing.searchField(),
            h("button", { type: "button", "aria-pressed": String(deleted()), onclick }, "Deleted"),
            visit.may("register_schemas")
                && action("Register…", () => openRegister("", null, () => visit.reload())),
        ]),
        h("section.card", {}, show(list, ({ subjects, total }) =>
            listing.view(subjects, total, (subject) => subject.name, [
                {
                    title: "Subject",
                    cell: (one) =>
                        [subjectLink(one.name), one.id === null && badge("Deleted", "warning")],
                },
                { title: "Type", cell: (one) => one.type || format.UNKNOWN },
                { title: "Version", kind: "number", cell: (one) => format.count(one.version) },
                { title: "Id", kind: "number", cell: (one) => one.id || format.UNKNOWN },
            ], "Subjects of topics that you may not describe are not listed."))),
    ];
}

/** @type {import("../visit.js").Page} */
export function subjectPage(visit, subject) {
    const number = (/** @type {string} */ key) =>
        (visit.query.has(key) ? Number(visit.query.get(key)) : undefined);
    const details = visit.watch(() => request("GET subject",
        { name: subject, version: number("version"), against: number("against") }));
    const done = () => visit.set({ version: "", against: "" });

    /** @param {number | undefined} version @param {boolean} permanent */
    const openDelete = (version, permanent) => openChange({
        title: `Delete the ${version ? "version" : "subject"}${permanent ? " for good" : ""}`,
        operation: "POST subject/delete", body: () => ({ subject, version, permanent }),
        ...(permanent && !version ? { leaveTo: "schemas" } : { done }),
    });

    /** @param {Api.Subject} data */
    const actions = ({ may, shown, versions, level, level_inherited: isInherited }) => [
        may.register && action("New version…", () => openRegister(subject, shown, done)),
        may.configure && action("Compatibility…", () => openChange({
            title: "Set the compatibility level", operation: "POST subject/configure",
            submit: "Set", confirm: "Inherit", done,
            fields: () => choiceField("Level", "level", [
                ["", "The registry's"],
                ...LEVELS.map((one) => /** @type {[string, string]} */ ([one, one])),
            ], isInherited ? "" : level || ""),
            body: (fields) => ({ subject, level: fields.level || undefined }),
        })),
        may.delete && action("Delete…",
            () => openDelete(undefined, versions.every((one) => one.deleted))),
    ];

    /** @param {Api.Subject} data */
    function controls({ versions, shown, against, may }) {
        /** @type {[string, string][]} */
        const choices = versions.map((one) =>
            [String(one.version), `${one.version}${one.deleted ? " (deleted)" : ""}`]);
        const isDeleted = versions.some((one) => one.version === shown.version && one.deleted);
        /** @param {string} key @param {number} value @param {[string, string][]} all */
        const select = (key, value, all) => h("select", {
            name: key, value: String(value),
            onchange: ({ target }) => visit.set({ against: "", [key]: target.value }),
        }, options(all));
        return h("div.controls.even", {},
            field("Version", select("version", shown.version, choices)),
            field("Compare with",
                select("against", against ? against.version : 0, [["0", "Nothing"], ...choices])),
            may.delete && action("Delete this version…",
                () => openDelete(shown.version, isDeleted)));
    }

    return () => [
        heading(name(subject), h("a", { href: address("schemas") }, "All subjects"),
            "data" in details.state && actions(details.state.data)),
        show(details, (data) => [
            tiles([
                ["Versions", format.count(data.versions.filter((one) => !one.deleted).length)],
                ["Type", data.shown.type],
                ["Schema id", data.shown.id || format.UNKNOWN, `of version ${data.shown.version}`
                    + (contextOf(subject) ? `, in the context ${contextOf(subject)}` : "")],
                ["Compatibility", format.words(data.level || format.UNKNOWN),
                    data.level_inherited && "the registry's"],
            ]),
            h("section.card", {}, controls(data), data.against
                ? differences(data.against, data.shown)
                : h("p.caption", {}, `Version ${data.shown.version} is not compared.`)),
            card(`Version ${data.shown.version}`, h("pre.source", {}, source(data.shown))),
            data.shown.references.length > 0 && card("References",
                table("References", data.shown.references, (one) => one.name, [
                    { title: "Name", cell: (one) => h("code", {}, one.name) },
                    {
                        title: "Subject",
                        cell: (one) => subjectLink(referenced(one.subject, subject), one.version),
                    },
                    { title: "Version", kind: "number", cell: (one) => one.version },
                ])),
        ]),
    ];
}

/** @param {Api.SchemaVersion} version */
const source = ({ type, schema }) => (type === "PROTOBUF" ? schema.trimEnd() : indented(schema));

const referenceLines = (/** @type {Api.SchemaVersion} */ { references }) =>
    references.map((one) => `${one.name} = ${one.subject} @ ${one.version}`);

/** @param {Api.SchemaVersion} before @param {Api.SchemaVersion} after */
function differences(before, after) {
    const [old, now] = [before, after].map((one) =>
        [source(one), ...referenceLines(one).map((line) => `Reference: ${line}`)].join("\n"));
    const all = difference(old, now);
    const count = (/** @type {string} */ kind) => all.filter((one) => one.kind === kind).length;
    const isNear = all.map((_, at) => all.slice(Math.max(0, at - CONTEXT_LINES),
        at + CONTEXT_LINES + 1).some((one) => one.kind !== "same"));
    const rows = all.flatMap(({ kind, text }, at) => {
        if (!isNear[at]) return at === 0 || isNear[at - 1] ? [h("span", {}, muted("  …"))] : [];
        return kind === "same" ? [h("span", {}, `  ${text}`)]
            : [kind === "added" ? h("ins", {}, `+ ${text}`) : h("del", {}, `- ${text}`)];
    });
    return [
        h("p.caption", {}, `From version ${before.version} to ${after.version}: `
            + `${format.plural(count("added"), "line")} added, ${count("removed")} removed.`),
        old !== now && h("pre.source.difference", {}, rows.slice(0, MAX_LINES)),
        rows.length > MAX_LINES && notice("info", `These are the first ${MAX_LINES} lines.`),
    ];
}

/** @param {string} subject @param {Api.SchemaVersion | null} start @param {() => void} done */
function openRegister(subject, start, done) {
    openChange({
        title: "Register a schema", operation: "POST subject/register", submit: "Register", done,
        fields: () => [
            row(textField("Subject", "subject",
                { required: true, value: subject, placeholder: "orders-value" }),
            choiceField("Type", "type",
                [["AVRO", "Avro"], ["PROTOBUF", "Protobuf"], ["JSON", "JSON Schema"]],
                start ? start.type : "AVRO")),
            textArea("Schema", "schema",
                { required: true, rows: 12, value: start ? escapeInvisible(source(start)) : "" }),
            textArea("References", "references", {
                rows: 2, placeholder: "name = subject @ version, one a line",
                value: start ? referenceLines(start).join("\n") : "",
            }),
        ],
        body: (fields) => ({
            subject: fields.subject, schema: fields.schema,
            type: /** @type {Api.SchemaVersion["type"]} */ (fields.type),
            references: fields.references.split(/\r?\n/).filter((line) => line.trim())
                .map((line) => {
                    const parts = /^(.*?)=(.*?)(?:@\s*(\d+)\s*)?$/.exec(line) || ["", line, ""];
                    const version = Number(parts[3] || -1);
                    return { name: parts[1].trim(), subject: parts[2].trim(), version };
                }),
        }),
    });
}
