// The message viewer: a scan from a position, or a live tail, either with a filter.

import { Failure, asFailure, request } from "../api.js";
import { h } from "../dom.js";
import { download } from "../download.js";
import * as format from "../format.js";
import {
    action, badge, failed, field, form, loading, muted, notice, options, placeholder,
} from "../parts.js";
import { DECODERS, preview } from "../payload.js";
import { position, positionField } from "../position.js";
import { table } from "../table.js";
import { pause } from "../visit.js";
import { isTruncated, openRecord, whole } from "./record.js";

const SCAN_RECORDS = 50;
const KEPT_RECORDS = 500;
const TAIL_RECORDS = 100;
const TAIL_MS = 500;
/** Of the problems that a search has passed, which may be one in every request. */
const KEPT_PROBLEMS = 5;
/** A tail that is still behind after so many requests skips to the end. */
const CATCH_UP_REQUESTS = 5;
/** The node scans no more partitions at once. */
const SCANNED_PARTITIONS = 500;
/** The parameters of a search that the address holds, so that it is a link to the search. */
const LINKED = /** @type {const} */ ([
    "filter", "where", "partition", "from", "offset", "time_ms", "isolation", "key_decoder",
    "value_decoder",
]);
const VALUE_DECODERS = DECODERS.filter(([value]) => !value.includes("window"));

/** @typedef {Api.Operations["GET topics/{topic}/records"]["parameters"]} Query */

/**
 * @typedef {{is: "reading" | "tailing" | "stopped" | "cancelled"}
 *     | {is: "failed", failure: Failure}} State
 */

/** What one scan or tail has found. A new one takes its place, which ends this one. */
class Reading {
    /** @param {Query} query */
    constructor(query) {
        this.query = query;
        /**
         * Oldest first.
         * @type {Api.Record[]}
         */
        this.records = [];
        /** @type {Api.Records["problems"]} */
        this.problems = [];
        /**
         * The first places at which records were passed without being searched.
         * @type {Api.Records["problems"]}
         */
        this.skipped = [];
        /** @type {Api.Records["open_transactions"]} */
        this.openTransactions = [];
        this.cursor = "";
        /**
         * Where the records before these end, in a search from the newest.
         * @type {string | null}
         */
        this.older = null;
        this.isAtEnd = false;
        this.scanned = 0;
        this.remaining = 0;
        this.skips = 0;
        /** @type {State} */
        this.state = { is: "reading" };
    }

    /** The query without its position, for a request that continues it. */
    get selection() {
        const { topic, filter, where, isolation, limit, key_decoder, value_decoder } = this.query;
        return { topic, filter, where, isolation, limit, key_decoder, value_decoder };
    }

    /** The next records: from the query's position at first, and then beyond the last. */
    next(limit = this.query.limit) {
        const { selection, older, cursor, query } = this;
        const place = older ? { before: older } : cursor && { cursor };
        return request("GET topics/{topic}/records",
            place ? { ...selection, ...place, limit } : { ...query, limit });
    }

    /** Where the next request continues. */
    get position() {
        return this.older || this.cursor;
    }

    /**
     * The records that were read first make room.
     * @param {Api.Records} found @param {number} kept
     */
    add(found, kept) {
        this.records = this.older
            ? [...found.records, ...this.records].slice(0, kept)
            : [...this.records, ...found.records].slice(-kept);
        this.problems = found.problems.filter((one) => !one.skipped);
        this.skipped = [...this.skipped, ...found.problems.filter((one) => one.skipped)]
            .slice(0, KEPT_PROBLEMS + 1);
        this.openTransactions = found.open_transactions;
        this.cursor = found.cursor;
        this.older = found.older;
        this.isAtEnd = found.at_end;
        this.scanned += found.scanned;
        this.remaining = found.remaining;
    }

    /** Whether there are records that the search could not look at. */
    get hasGaps() {
        return this.problems.length + this.skipped.length + this.openTransactions.length > 0;
    }
}

const linkOf = (/** @type {import("../visit.js").Visit} */ visit) =>
    JSON.stringify(LINKED.map((key) => visit.query.get(key) || ""));

export class MessageViewer {
    /**
     * @param {import("../visit.js").Visit} visit
     * @param {string} topic
     * @param {number} partitions
     */
    constructor(visit, topic, partitions) {
        this.visit = visit;
        this.topic = topic;
        this.link = linkOf(visit);
        const linked = (/** @type {string} */ key) => visit.query.get(key) || undefined;
        const number = (/** @type {string} */ key) => linked(key) && Number(linked(key));
        /** The choice in the field "From". */
        this.from = ["start", "offset", "time"].find((one) => one === linked("from")) || "newest";
        this.reading = new Reading(/** @type {Query} */ ({
            topic, from: this.from, limit: SCAN_RECORDS, filter: linked("filter"),
            where: linked("where"), offset: linked("offset"), time_ms: number("time_ms"),
            isolation: linked("isolation") || "read_committed",
            key_decoder: linked("key_decoder"), value_decoder: linked("value_decoder"),
            partition: linked("partition") || partitions <= SCANNED_PARTITIONS
                ? number("partition") : 0,
        }));
        /** @type {{tone: import("../parts.js").Tone, text: string} | null} */
        this.downloadNote = null;
        /** On a phone, where the whole form would fill the screen. */
        this.showsOptions = false;
        /** @type {import("./record.js").SendAgain | null} */
        this.sendAgain = null;
        this.scan(this.reading);
    }

    /** False once the address names another search. */
    get isCurrent() {
        return this.link === linkOf(this.visit);
    }

    /** Saves the listed records, one line of JSON each, with truncated ones read again. */
    async download() {
        const { query, records } = this.reading;
        const note = (/** @type {import("../parts.js").Tone} */ tone, text = "") => {
            this.downloadNote = text ? { tone, text } : null;
            this.visit.redraw();
        };
        note("info", "Reading the whole records…");
        try {
            const found = [];
            for (const listed of records) {
                if (this.visit.hasEnded) return;
                const record = await whole(query, listed);
                if (!record) throw new Failure(404, `Offset ${listed.offset} is gone.`);
                found.push(record);
            }
            download(`${this.topic}.jsonl`, found.map((one) => `${JSON.stringify(one)}\n`));
            const cut = found.filter((one) =>
                isTruncated(one) || one.header_count > one.headers.length).length;
            note("warning", cut === 0 ? "" : `The file has ${format.plural(cut, "record")} only in `
                + "part, marked so. `chronik consume` reads any size.");
        } catch (error) {
            note("bad", `Nothing was saved. ${asFailure(error).message}`);
        }
    }

    get isTailing() {
        return this.reading.state.is === "tailing";
    }

    /** @param {Record<string, string>} fields @param {"scan" | "tail"} mode */
    start(fields, mode) {
        const chosen = (/** @type {string} */ name) => (name === "auto" ? undefined : name);
        const query = /** @type {Query} */ ({
            topic: this.topic,
            partition: fields.partition ? Number(fields.partition) : undefined,
            filter: fields.filter || undefined,
            where: fields.where || undefined,
            isolation: fields.isolation,
            key_decoder: chosen(fields.key_decoder), value_decoder: chosen(fields.value_decoder),
            ...(mode === "tail"
                ? { from: "end", limit: TAIL_RECORDS }
                : { from: fields.from, limit: SCAN_RECORDS, ...position(fields) }),
        });
        this.reading = new Reading(query);
        this.downloadNote = null;
        if (mode === "tail") this.tail(this.reading);
        else this.scan(this.reading);
        const values = LINKED.map((key) => (query[key] === undefined ? "" : String(query[key])));
        this.link = JSON.stringify(values);
        this.visit.set(Object.fromEntries(LINKED.map((key, at) => [key, values[at]])));
    }

    /**
     * Goes on until it has a page of matches or is at the end; the node limits each request.
     * @param {Reading} reading
     */
    async scan(reading) {
        const state = /** @type {const} */ ({ is: "reading" });
        const goesOn = () =>
            reading.state === state && reading === this.reading && !this.visit.hasEnded;
        reading.state = state;
        try {
            for (let wanted = SCAN_RECORDS; goesOn();) {
                const { position: before } = reading;
                const found = await reading.next(wanted);
                if (!goesOn()) return;
                reading.add(found, KEPT_RECORDS);
                wanted -= found.records.length;
                const isOver = found.at_end || (reading.query.from === "newest" && !found.older);
                if (isOver || wanted === 0) reading.state = { is: "stopped" };
                this.visit.redraw();
                if (reading.position === before) await pause(TAIL_MS);
            }
        } catch (error) {
            if (goesOn()) reading.state = { is: "failed", failure: asFailure(error) };
            this.visit.redraw();
        }
    }

    /** @param {Reading} reading */
    async tail(reading) {
        const tailing = /** @type {const} */ ({ is: "tailing" });
        const goesOn = () =>
            reading.state === tailing && reading === this.reading && !this.visit.hasEnded;
        reading.state = tailing;
        try {
            for (let behind = 0; goesOn();) {
                if (behind === CATCH_UP_REQUESTS) {
                    reading.cursor = "";
                    reading.skips++;
                }
                const found = await reading.next();
                if (!goesOn()) return;
                reading.add(found, TAIL_RECORDS);
                this.visit.redraw();
                behind = found.at_end ? 0 : (behind % CATCH_UP_REQUESTS) + 1;
                if (behind % CATCH_UP_REQUESTS === 0) await pause(TAIL_MS);
            }
        } catch (error) {
            reading.state = { is: "failed", failure: asFailure(error) };
            this.visit.redraw();
        }
    }

    stopTail() {
        if (this.isTailing) this.reading.state = { is: "stopped" };
    }

    /** @param {number} partitions @param {import("./record.js").SendAgain | null} sendAgain */
    view(partitions, sendAgain) {
        const { reading } = this;
        this.sendAgain = sendAgain;
        // The next request of a running search may not have them.
        const problems = reading.state.is === "reading" ? [] : reading.problems;
        return [
            this.controls(partitions),
            [...problems, ...reading.skipped.slice(0, KEPT_PROBLEMS)].map((problem) =>
                notice("warning", `Partition ${problem.partition}: ${problem.message}`)),
            reading.skipped.length > KEPT_PROBLEMS
                && notice("warning", "Further records could not be searched either."),
            !this.isTailing && reading.openTransactions.length > 0 && notice("warning",
                "An open transaction hides later records: "
                + reading.openTransactions.slice(0, 5).map((open) =>
                    `partition ${open.partition} from offset ${open.offset}`).join(", ")
                + (reading.openTransactions.length > 5 ? " and others" : "")
                + ". Choose the isolation Uncommitted to see them."),
            reading.skips > 0 && notice("warning", "Records arrive faster than the tail reads, so "
                + "it has skipped some. Choose one partition, or search from an offset."),
            this.downloadNote && notice(this.downloadNote.tone, this.downloadNote.text),
            h("div.results", { tabindex: -1 }, this.results()),
        ];
    }

    /** @param {number} partitions */
    controls(partitions) {
        const { query } = this.reading;
        const onchange = (/** @type {{target: HTMLSelectElement}} */ { target }) => {
            this.from = target.value;
            this.visit.redraw();
        };
        const tail = (/** @type {HTMLFormElement} */ entered) =>
            this.start(/** @type {any} */ (Object.fromEntries(new FormData(entered))), "tail");
        /** @typedef {{currentTarget: {form: HTMLFormElement}}} FormEvent */
        const toggleTail = (/** @type {FormEvent} */ event) => {
            if (this.isTailing) this.stopTail();
            else tail(event.currentTarget.form);
            this.visit.redraw();
        };
        const decodeAgain = (/** @type {FormEvent} */ { currentTarget }) =>
            (this.isTailing ? tail(currentTarget.form) : currentTarget.form.requestSubmit());
        const toggleOptions = () => {
            this.showsOptions = !this.showsOptions;
            this.visit.redraw();
        };
        const optionsInUse = [
            query.where, query.partition !== undefined, this.from !== "newest", query.key_decoder,
            query.value_decoder, query.isolation !== "read_committed",
        ].filter(Boolean).length;
        return form("controls", (fields) => this.start(fields, "scan"),
            field("Filter", h("input", {
                name: "filter", type: "search", maxlength: 256, autocomplete: "off",
                placeholder: "Text in a key, value or header", value: query.filter || "",
            })),
            field("Fields", h("input", {
                name: "where", type: "search", maxlength: 1024, autocomplete: "off",
                placeholder: "value.total >= 100 or key matches ^eu-", value: query.where || "",
            })),
            field("Partition", h("input", {
                name: "partition", type: "number", min: 0, max: partitions - 1, placeholder: "All",
                value: query.partition === undefined ? "" : query.partition,
            })),
            field("From", h("select", { name: "from", value: this.from, onchange }, options([
                ["newest", "Newest"], ["start", "Oldest"], ["offset", "Offset"], ["time", "Time"],
            ]))),
            positionField(this.from, query),
            field("Isolation", h("select", { name: "isolation", value: query.isolation },
                options([["read_committed", "Committed"], ["read_uncommitted", "Uncommitted"]]))),
            field("Key decoder", h("select", {
                name: "key_decoder", value: query.key_decoder || "auto", onchange: decodeAgain,
            }, options(DECODERS))),
            field("Value decoder", h("select", {
                name: "value_decoder", value: query.value_decoder || "auto", onchange: decodeAgain,
            }, options(VALUE_DECODERS))),
            h("div.actions", {},
                h("button.primary", {}, "Search"),
                h("button.tail", {
                    type: "button", "aria-pressed": String(this.isTailing), onclick: toggleTail,
                }, "Live tail"),
                h("button.options", {
                    type: "button", "aria-label": "Options", onclick: toggleOptions,
                    "aria-expanded": String(this.showsOptions),
                }, "Options", optionsInUse > 0 && badge(String(optionsInUse), "info"))));
    }

    results() {
        const { reading } = this;
        const { state, query, records } = reading;
        const isTail = query.from === "end";
        const resume = () => {
            if (reading.state.is === "reading") return;
            if (isTail) this.tail(reading);
            else this.scan(reading);
            this.visit.redraw();
        };
        if (state.is === "failed") return failed(state.failure, resume);
        const isWaiting = state.is === "reading" || state.is === "tailing";
        if (!reading.cursor && isWaiting && reading.skips === 0) return loading();
        const isNewestFirst = isTail || query.from === "newest";
        const searchAgain = () => {
            this.reading = new Reading(query);
            this.scan(this.reading);
            this.visit.redraw();
        };
        const summary = `${format.plural(records.length, "message")} of `
            + `${format.count(reading.scanned)} scanned, `
            + `${isNewestFirst ? "newest" : "oldest"} first`;
        const cancel = () => {
            reading.state = { is: "cancelled" };
            this.visit.redraw();
        };
        const { scanned, remaining } = reading;
        if (state.is === "reading" || state.is === "cancelled") {
            return [
                h("div.pager.above", {},
                    h("span", { role: "status" }, `${summary}; ${format.count(remaining)} to go`),
                    h("progress", {
                        "aria-label": "Scanned", value: scanned / Math.max(1, scanned + remaining),
                    }),
                    state.is === "reading" ? action("Cancel", cancel) : [
                        records.length > 0 && action("Download", () => this.download()),
                        action("Scan on", resume)]),
                records.length === 0 ? this.nothing() : this.table(isNewestFirst),
            ];
        }
        return [
            records.length === 0 ? this.nothing() : this.table(isNewestFirst),
            h("div.pager", {},
                h("span", {}, summary),
                records.length > 0 && action("Download", () => this.download()),
                query.from === "newest"
                    ? [action("Look for newer", searchAgain),
                        reading.older && action("Older", resume)]
                    : !isTail && action(reading.isAtEnd ? "Look for newer" : "Scan on", resume)),
        ];
    }

    nothing() {
        const { query, state, hasGaps, isAtEnd } = this.reading;
        if (this.isTailing) {
            return placeholder("overview", "Waiting for messages", "New ones appear here.");
        }
        if (state.is === "reading") {
            return placeholder("overview", "Searching…", "Matches appear as they are found.");
        }
        if (state.is === "cancelled") {
            return placeholder("warning", "Search cancelled", "The rest has not been searched.");
        }
        if (hasGaps || !isAtEnd) {
            return placeholder("warning", "No messages so far", hasGaps
                ? "Some records could not be searched; the notes above say which."
                : "The rest has not been searched.");
        }
        return query.filter || query.where
            ? placeholder("empty", "No messages match", query.from === "newest"
                ? "None passes the filters." : "None from this position on passes the filters.")
            : placeholder("empty", "No messages", "There are none from this position on.");
    }

    /** @param {boolean} isNewestFirst */
    table(isNewestFirst) {
        const { records, query } = this.reading;
        const rows = isNewestFirst ? [...records].reverse() : records;
        return table("Messages", rows, (record) => `${record.partition} ${record.offset}`, [
            {
                title: "Partition / offset",
                cell: (record) => h("button.plain", {
                    type: "button", onclick: () => openRecord(query, record, this.sendAgain),
                    "aria-label": `Partition ${record.partition}, offset ${record.offset}`,
                }, muted(`${record.partition} / `), record.offset),
            },
            { title: "Time", cell: (one) => h("time", {}, format.dateTime(one.timestamp_ms)) },
            { title: "Key", cell: (record) => preview(record.key, !query.key_decoder) },
            { title: "Value", isWide: true, cell: (record) => preview(record.value, false) },
        ]);
    }
}
