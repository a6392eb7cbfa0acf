// Requests to /api/v1. The types in `Api` are generated from openapi.json by scripts/lint.

const KEY = "chronik.session.key";
const TIMEOUT_MS = 15000;

/** A request that failed. Its status is 0 if no response came. */
export class Failure extends Error {
    /** @param {number} status @param {string} message */
    constructor(status, message) {
        super(message);
        this.status = status;
    }
}

/** Anything else that is thrown is a bug of the console, and is thrown again. */
export function asFailure(/** @type {unknown} */ error) {
    if (error instanceof Failure) return error;
    throw error;
}

/** Dispatches "expired" when the node no longer accepts the session. */
export const sessionEvents = new EventTarget();

/**
 * Parameters fill the path's placeholders; the others, unless undefined, are the query.
 * @template {keyof Api.Operations} Name
 * @param {Name} operation
 * @param {Api.Operations[Name]["parameters"]} [parameters]
 * @param {Api.Operations[Name]["body"]} [body]
 * @returns {Promise<Api.Operations[Name]["response"]>}
 */
export async function request(operation, parameters, body) {
    const [method, template] = operation.split(" ");
    let path = template;
    const query = [];
    for (const [name, value] of Object.entries(parameters || {})) {
        if (value === undefined) continue;
        const encoded = encodeURIComponent(String(value));
        if (template.includes(`{${name}}`)) path = path.replace(`{${name}}`, encoded);
        else query.push(`${name}=${encoded}`);
    }
    const search = query.length ? `?${query.join("&")}` : "";
    const { status, text } = await send(method, `api/v1/${path}${search}`, body);
    let content;
    try {
        content = JSON.parse(text);
    } catch (error) {
        throw new Failure(status, `The response, with status ${status}, is not JSON.`);
    }
    if (status === 200) return content;
    if (status === 401 && template !== "session") sessionEvents.dispatchEvent(new Event("expired"));
    throw new Failure(status, sentence(String(content.error)));
}

/** The text of one of the console's own files. */
export async function requestFile(/** @type {string} */ name) {
    const { status, text } = await send("GET", `console/${name}`, null);
    if (status !== 200) throw new Failure(status, `The node does not serve ${name}.`);
    return text;
}

/** @param {string} method @param {string} path @param {unknown} body */
async function send(method, path, body) {
    // Another origin cannot send this header, and the session's cookie counts only with it.
    const headers = new Headers({ "X-Chronik-Console": localStorage.getItem(KEY) || "1" });
    if (body) headers.set("Content-Type", "application/json");
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(), TIMEOUT_MS);
    try {
        const response = await fetch(path, {
            method, headers, body: body ? JSON.stringify(body) : null, signal: abort.signal,
        });
        return { status: response.status, text: await response.text() };
    } catch (error) {
        throw new Failure(0,
            "The node does not respond. Check that it runs, or open another node's console.");
    } finally {
        clearTimeout(timer);
    }
}

/** @param {string} text */
export function sentence(text) {
    return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");
}

/** @param {Api.Operations["POST session"]["body"]} credentials */
export async function logIn(credentials) {
    const session = await request("POST session", {}, credentials);
    localStorage.setItem(KEY, session.key || "1");
    return session;
}

export async function logOut() {
    const session = await request("DELETE session");
    localStorage.removeItem(KEY);
    return session;
}
