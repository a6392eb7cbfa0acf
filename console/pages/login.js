// Logging in: by single sign-on, with Kerberos, with a user's password, or with a token.

import { asFailure, logIn } from "../api.js";
import { h } from "../dom.js";
import { field, form, notice } from "../parts.js";
import { beginSignOn } from "../signon.js";

/**
 * @param {import("../visit.js").Visit} visit
 * @param {Api.Session} session
 * @param {(session: Api.Session) => void} done
 * @param {string} problem Why the single sign-on before this page has failed, if it has.
 */
export function loginPage(visit, session, done, problem) {
    document.title = "Log in · Chronik";
    const { login } = session;
    const takesToken = login.token || login.oauth;
    const tokenName = login.oauth ? "Token" : "Admin token";
    let usesToken = takesToken && !login.password;
    /** @type {{is: "editing" | "sending"} | {is: "refused", message: string}} */
    let state = problem ? { is: "refused", message: problem } : { is: "editing" };

    async function attempt(/** @type {() => Promise<void>} */ step) {
        if (state.is === "sending") return;
        state = { is: "sending" };
        visit.redraw();
        try {
            await step();
            // The browser may come back to this page from the provider's.
            state = { is: "editing" };
        } catch (error) {
            state = { is: "refused", message: asFailure(error).message };
            visit.redraw();
        }
    }

    const submit = (/** @type {Record<string, string>} */ { user, password, token }) =>
        attempt(async () => done(await logIn(usesToken ? { token } : { user, password })));
    const useKerberos = () => attempt(async () => done(await logIn({ kerberos: true })));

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
        login.sign_on && h("button.primary",
            { type: "button", onclick: () => attempt(beginSignOn) }, "Use single sign-on"),
        login.kerberos && h("button", { type: "button", onclick: useKerberos }, "Use Kerberos"),
        form("stack", submit,
            usesToken
                ? field(tokenName, secret("token"))
                : [field("User", user), field("Password", secret("password"))],
            state.is === "refused" && notice("bad", state.message),
            h(login.sign_on ? "button" : "button.primary",
                { "aria-disabled": String(state.is === "sending") }, "Log in")),
        takesToken && login.password
            && h("button.plain", { type: "button", onclick: switchMethod },
                usesToken ? "Use a password" : login.oauth ? "Use a token" : "Use the admin token"),
        session.caller && h("a", { href: "#/" }, "Go on without logging in")));
}
