// Tables, and lists that are searched, sorted and paged through the address's query.

import { h } from "./dom.js";
import { count } from "./format.js";
import { placeholder } from "./parts.js";

const PAGE_ROWS = 50;
const TYPING_MS = 200;

/** @typedef {import("./dom.js").Child} Child */

/**
 * A "number" is aligned to the right and sorted largest first. A wide cell has a line of its own
 * on a phone. `sort` is the server's name for the order.
 * @template Row
 * @typedef {{title: string, cell: (row: Row) => Child, kind?: "number", isWide?: boolean,
 *     sort?: string}} Column
 */

/**
 * The first column names the row.
 * @template Row
 * @param {string} label
 * @param {Row[]} rows
 * @param {(row: Row) => string | number} key
 * @param {Column<Row>[]} columns
 * @param {Listing} [listing] Makes the columns sortable.
 */
export function table(label, rows, key, columns, listing) {
    const headers = columns.map(({ title, kind, sort }) => (listing && sort
        ? listing.sortHeader(title, sort, kind === "number")
        : h(`th.${kind || "text"}`, { scope: "col" }, title)));
    const body = rows.map((row) => h("tr", { key: key(row) }, columns.map((column, index) =>
        h(`${index === 0 ? "th" : "td"}.${column.kind || "text"}`,
            { scope: index === 0 && "row", "data-label": column.title, "data-wide": column.isWide },
            column.cell(row)))));
    // It takes the focus of a row that disappears.
    return h("div.table", { key: label, tabindex: -1 },
        h("table", { "aria-label": label },
            h("thead", {}, h("tr", {}, headers)), h("tbody", {}, body)));
}

/** @template {string} [Sort=string] */
export class Listing {
    /**
     * @param {import("./visit.js").Visit} visit
     * @param {string} noun What is listed, in the plural.
     * @param {Sort[]} [sorts] The first is the default.
     */
    constructor(visit, noun, sorts = []) {
        this.visit = visit;
        this.noun = noun;
        this.sorts = sorts;
        this.typing = 0;
    }

    get search() {
        return this.visit.query.get("search") || "";
    }

    get skip() {
        const page = Number(this.visit.query.get("page"));
        return Number.isInteger(page) && page > 1 && page < 1e6 ? (page - 1) * PAGE_ROWS : 0;
    }

    /** The parameters that select the rows. */
    get range() {
        return { search: this.search || undefined, skip: this.skip, limit: PAGE_ROWS };
    }

    /** @returns {{sort: Sort, order: "asc" | "desc"}} */
    get order() {
        const { query } = this.visit;
        return {
            sort: this.sorts.find((sort) => sort === query.get("sort")) || this.sorts[0],
            order: query.get("order") === "desc" ? "desc" : "asc",
        };
    }

    searchField() {
        const oninput = (/** @type {{target: HTMLInputElement}} */ { target }) => {
            clearTimeout(this.typing);
            this.typing = setTimeout(() => this.visit.set({ search: target.value, page: "" }),
                TYPING_MS);
        };
        const label = `Search ${this.noun}`;
        return h("input.search", {
            type: "search", name: "search", "aria-label": label, placeholder: label,
            maxlength: 256, autocomplete: "off", value: this.search, oninput,
        });
    }

    /** @param {string} title @param {string} sort @param {boolean} isNumber */
    sortHeader(title, sort, isNumber) {
        const isSorted = this.order.sort === sort;
        const isDescending = this.order.order === "desc";
        const order = (isSorted ? !isDescending : isNumber) ? "desc" : "";
        const onclick = () => this.visit.set({ sort, order, page: "" });
        return h(`th.sortable.${isNumber ? "number" : "text"}`, {
            scope: "col",
            "aria-sort": isSorted && (isDescending ? "descending" : "ascending"),
        }, h("button", { type: "button", onclick }, title));
    }

    /**
     * The current page of `total` rows.
     * @template Row
     * @param {Row[]} rows
     * @param {number} total
     * @param {(row: Row) => string | number} key
     * @param {Column<Row>[]} columns
     * @param {Child} advice For a list without rows: how one comes to be.
     * @returns {Child}
     */
    view(rows, total, key, columns, advice) {
        const { noun, search } = this;
        if (total === 0) {
            return search
                ? placeholder("empty", `No ${noun} match`, "Try a shorter search.")
                : placeholder("empty", `No ${noun}`, advice);
        }
        return [table(noun, rows, key, columns, this), this.pager(total)];
    }

    /**
     * The current page of rows that are all at hand.
     * @template Row
     * @param {Row[]} rows
     */
    slice(rows) {
        return rows.slice(this.skip, this.skip + PAGE_ROWS);
    }

    /** @param {number} total */
    pager(total) {
        const [page, pages] = [this.skip / PAGE_ROWS + 1, Math.ceil(total / PAGE_ROWS)];
        if (page === 1 && pages <= 1) return null;
        // A disabled button would lose the focus.
        const turn = (/** @type {string} */ text, /** @type {number} */ target) => {
            const exists = target >= 1 && target <= pages;
            const onclick = () => exists && this.visit.set({ page: String(target) });
            return h("button", { type: "button", "aria-disabled": String(!exists), onclick }, text);
        };
        return h("nav.pager", { "aria-label": `Pages of ${this.noun}` },
            h("span", {}, `Page ${count(page)} of ${count(pages)} · ${count(total)} ${this.noun}`),
            turn("Previous", Math.min(page - 1, pages)), turn("Next", page + 1));
    }
}
