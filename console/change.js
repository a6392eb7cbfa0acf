// The dialog of every change: a form, the plan if it must be confirmed, and what came of it.

import { asFailure, request } from "./api.js";
import { closeDialog, openDialog, redrawDialog } from "./dialog.js";
import { h } from "./dom.js";
import { field, form, loading, notice, options, undoAdvice, withCommands } from "./parts.js";
import { address } from "./visit.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {Record<string, string>} Fields */
/** @typedef {{[Name in keyof Api.Operations]: Api.Operations[Name]["response"] extends Api.Change
 *     ? Name : never}[keyof Api.Operations]} Operation */

/**
 * `fields` is given what is entered so far, and `body` what is submitted. Without fields the plan
 * is shown at once. `leaveTo` is the page that replaces that of something deleted. `figures` adds
 * to the plan's sentences.
 * @template {Operation} Name
 * @typedef {{title: string, operation: Name, fields?: (entered: Fields) => Child,
 *     body: (fields: Fields) => Omit<Api.Operations[Name]["body"], "dry_run">,
 *     figures?: (plan: Api.Change) => Child,
 *     submit?: string, confirm?: string, done?: () => void, leaveTo?: string}} Change
 */

/**
 * @typedef {{is: "editing"} | {is: "planning"} | {is: "applying"} | {is: "failed", message: string}
 *     | {is: "planned", body: object, plan: Api.Change} | {is: "done", outcome: Api.Change}} State
 */

/** @template {Operation} Name @param {Change<Name>} change */
export function openChange(change) {
    /** @type {Fields} */
    const entered = {};
    /** @type {State} */
    let state = { is: "editing" };
    let isOpen = true;

    function enter(/** @type {State} */ next) {
        state = next;
        redrawDialog();
        const last = document.querySelector("dialog .outcome");
        if (last && next.is !== "editing") last.scrollIntoView({ block: "nearest" });
    }

    /** @param {object} body @returns {Promise<Api.Change>} */
    const send = (body) => request(/** @type {Operation} */ (change.operation), {},
        /** @type {any} */ (body));

    /** @param {Fields} fields */
    async function preview(fields) {
        const waiting = /** @type {const} */ ({ is: "planning" });
        enter(waiting);
        try {
            const body = change.body(fields);
            const plan = await send({ ...body, dry_run: true });
            // After an edit, the plan is not of what the form shows.
            if (state !== waiting || !isOpen) return;
            if (plan.plan_id === null) await apply(body, undefined);
            else enter({ is: "planned", body, plan });
        } catch (error) {
            if (state === waiting) enter({ is: "failed", message: asFailure(error).message });
        }
    }

    /** @param {object} body @param {string | null | undefined} planID */
    async function apply(body, planID) {
        enter({ is: "applying" });
        try {
            const outcome = await send({ ...body, dry_run: false, plan_id: planID });
            enter({ is: "done", outcome });
        } catch (error) {
            const { status, message } = asFailure(error);
            const caution = status === 0 || status >= 500
                ? " Check whether the change was made before you repeat it." : "";
            enter({ is: "failed", message: message + caution });
        }
        if (change.done) change.done();
    }

    const oninput = (/** @type {{target: HTMLInputElement}} */ { target }) => {
        entered[target.name] = target.value;
        enter({ is: "editing" });
    };

    // Some tools choose an option without an input event.
    const onchange = (/** @type {{target: HTMLInputElement}} */ event) => {
        if (event.target.tagName === "SELECT") oninput(event);
    };

    function view() {
        const now = state;
        if (now.is === "done") {
            return [
                // The summary of a purge names the rows that a table keeps.
                notice(now.outcome.remaining?.length ? "warning" : "good",
                    withCommands(now.outcome.summary)),
                !now.outcome.finished
                    && now.outcome.remaining?.map((one) => notice("warning", withCommands(one))),
                // A change without a confirmation has not shown its plan.
                now.outcome.plan_id === null
                    && now.outcome.warnings.map((warning) => notice("warning", warning)),
                undoAdvice(now.outcome.undo),
                h("footer", {},
                    h("button.primary", { type: "button", onclick: closeDialog }, "Done")),
            ];
        }
        return [
            change.fields && h("fieldset", { disabled: now.is === "applying", oninput, onchange },
                form("stack", preview, change.fields(entered), h("footer", {},
                    h(change.submit ? "button.primary" : "button", {},
                        change.submit || "Preview")))),
            now.is !== "editing" && h("div.outcome.stack", {},
                (now.is === "planning" || now.is === "applying") && loading(),
                now.is === "failed" && notice("bad", withCommands(now.message)),
                now.is === "failed" && !change.fields && h("footer", {}, h("button", {
                    type: "button", onclick: () => preview({}),
                }, "Preview")),
                now.is === "planned" && [
                    planView(now.plan, change.figures?.(now.plan)),
                    h("footer", {}, h("button.danger", {
                        type: "button", onclick: () => apply(now.body, now.plan.plan_id),
                    }, change.confirm || change.title)),
                ]),
        ];
    }

    openDialog(change.title, view, () => {
        isOpen = false;
        if (change.leaveTo && state.is === "done") location.hash = address(change.leaveTo);
    });
    if (!change.fields) preview({});
}

/** @param {Api.Change} plan @param {Child} figures */
const planView = ({ summary, details, warnings, missing = [] }, figures) =>
    h("section.plan.stack", { "aria-label": "Plan" },
        h("h3", {}, summary),
        figures,
        details.length > 0 && h("ul", {}, details.map((detail) =>
            h("li", {}, withCommands(detail)))),
        warnings.map((warning) => notice("warning", withCommands(warning))),
        missing.map((one) => notice("bad", `Missing: ${one}`)));

/** @typedef {import("./dom.js").Properties} Properties */

/** @param {string} label @param {string} name @param {Properties} [properties] */
export const textField = (label, name, properties) =>
    field(label, h("input", { name, autocomplete: "off", spellcheck: "false", ...properties }));

/** @param {string} label @param {string} name @param {Properties} [properties] */
export const textArea = (label, name, properties) =>
    field(label, h("textarea", { name, rows: 3, spellcheck: "false", ...properties }));

/**
 * @param {string} label @param {string} name @param {[value: string, text: string][]} choices
 * @param {string} [value]
 */
export const choiceField = (label, name, choices, value = choices[0][0]) =>
    field(label, h("select", { name, value }, options(choices)));

/** Fields side by side, where they fit. */
export const row = (/** @type {Child[]} */ ...fields) => h("div.row", {}, fields);

/** A number, or nothing if the field is empty. */
export const optionalNumber = (/** @type {string} */ text) => (text ? Number(text) : undefined);

/** @param {string} label @param {string} name @param {Properties} properties */
export const numbersField = (label, name, properties) => textField(label, name, {
    pattern: " *[0-9]+( *, *[0-9]+)* *", title: "Numbers with commas, as in 0, 2", ...properties,
});

/** The numbers in such a field, or nothing if it is empty. */
export const numbers = (/** @type {string} */ text) =>
    (text ? text.split(",").map(Number) : undefined);

/** Lines of `NAME=VALUE`. A line without "=" has the value null. */
export const pairs = (/** @type {string} */ text) =>
    text.split(/\r?\n/).filter((line) => line.trim()).map((line) => {
        const [name, ...rest] = line.split("=");
        return { name: name.trim(), value: rest.length > 0 ? rest.join("=").trim() : null };
    });
