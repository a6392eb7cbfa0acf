// Single sign-on: leaving for the provider, and coming back from it.

import { logIn, request } from "./api.js";

/** Only the tab that began a login has this, so no link from elsewhere can log a user in. */
const ATTEMPT = "chronik.signon.attempt";

export async function beginSignOn() {
    const page = location.origin + location.pathname + location.hash.slice(0, 512);
    const { url, attempt } = await request("POST session/sign-on", {}, { return_to: page });
    sessionStorage.setItem(ATTEMPT, attempt);
    location.assign(url);
}

/** The new session; null unless the provider has just sent the browser back. */
export async function finishSignOn() {
    const query = new URLSearchParams(location.search);
    if (!["code", "state", "error"].some((name) => query.has(name))) return null;
    const attempt = sessionStorage.getItem(ATTEMPT) || "";
    sessionStorage.removeItem(ATTEMPT);
    // The code must stay out of the history, and out of a link that is copied.
    history.replaceState(null, "", location.pathname);
    const given = (/** @type {string} */ name) => query.get(name) || undefined;
    const session = await logIn({
        attempt, state: given("state"), code: given("code"), iss: given("iss"),
        error: given("error"),
    });
    history.replaceState(null, "", new URL(session.return_to || "", location.href).hash);
    return session;
}
