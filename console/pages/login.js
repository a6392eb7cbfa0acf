// Logging in with a user's password or with the admin token.

import { asFailure, logIn } from "../api.js";
import { h } from "../dom.js";
import { field, form, notice } from "../parts.js";

/**
 * @param {import("../visit.js").Visit} visit
 * @param {Api.Session} session
 * @param {(session: Api.Session) => void} done
 */
export function loginPage(visit, session, done) {
    document.title = "Log in · Chronik";
    let usesToken = session.login.token && !session.login.password;
    /** @type {{is: "editing" | "sending"} | {is: "refused", message: string}} */
    let state = { is: "editing" };

    async function submit(/** @type {Record<string, string>} */ { user, password, token }) {
        if (state.is === "sending") return;
        state = { is: "sending" };
        visit.redraw();
        try {
            done(await logIn(usesToken ? { token } : { user, password }));
        } catch (error) {
            state = { is: "refused", message: asFailure(error).message };
            visit.redraw();
        }
    }

    function switchMethod() {
        usesToken = !usesToken;
        state = { is: "editing" };
        visit.redraw();
    }

    const secret = (/** @type {string} */ name) =>
        h("input", { name, type: "password", required: true, autocomplete: "current-password" });
    const user = h("input", {
        name: "user", required: true, autocomplete: "username", autocapitalize: "none",
    });

    return () => h("main.alone", {}, h("div.card.login", {},
        h("img", { src: "console/icon.svg", alt: "" }),
        h("h1", {}, "Log in to Chronik"),
        h("p.summary", {}, `Node ${session.node_id} of cluster ${session.cluster_id}`),
        form("stack", submit,
            usesToken
                ? field("Admin token", secret("token"))
                : [field("User", user), field("Password", secret("password"))],
            state.is === "refused" && notice("bad", state.message),
            h("button.primary", { "aria-disabled": String(state.is === "sending") }, "Log in")),
        session.login.token && session.login.password
            && h("button.plain", { type: "button", onclick: switchMethod },
                usesToken ? "Use a password" : "Use the admin token"),
        session.caller && h("a", { href: "#/" }, "Go on without logging in")));
}
