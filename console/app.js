// The entry point: the session, the navigation, and the page that the address names.

import { asFailure, logOut, request, sentence, sessionEvents } from "./api.js";
import { closeDialog } from "./dialog.js";
import { h, patch, visible } from "./dom.js";
import { balancerPage } from "./pages/balancer.js";
import { clientPage, clientsPage } from "./pages/clients.js";
import { groupPage } from "./pages/group.js";
import { groupsPage } from "./pages/groups.js";
import { linkPage, linksPage } from "./pages/links.js";
import { loginPage } from "./pages/login.js";
import { nodePage, nodesPage } from "./pages/nodes.js";
import { overviewPage } from "./pages/overview.js";
import { quotasPage } from "./pages/quotas.js";
import { runbookPage, runbooksPage } from "./pages/runbooks.js";
import { schemasPage, subjectPage } from "./pages/schemas.js";
import { aclsPage, usersPage } from "./pages/security.js";
import { tablePage, tablesPage } from "./pages/tables.js";
import { tieringPage } from "./pages/tiering.js";
import { tokensPage } from "./pages/tokens.js";
import { topicPage } from "./pages/topic.js";
import { topicsPage } from "./pages/topics.js";
import { transactionsPage } from "./pages/transactions.js";
import { undoPage } from "./pages/undo.js";
import { failed, heading, icon, name, notice, placeholder } from "./parts.js";
import { finishSignOn } from "./signon.js";
import { Visit, address } from "./visit.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {import("./visit.js").Page} Page */
/** @typedef {NonNullable<Api.Session["caller"]>} Caller */

/**
 * `#/ID` is a section's page, and `#/ID/NAME` that of one item. `needs` only spares a user the
 * links that would be refused: the node checks every request. The need "user" is a user's login.
 * @typedef {{id: import("./parts.js").Icon, title: string, page: Page, item?: Page,
 *     needs?: keyof Caller["may"] | "user"}} Section
 * @type {Record<string, Section[]>} The sections under each heading of the menu.
 */
const MENU = {
    Cluster: [
        { id: "overview", title: "Overview", page: overviewPage, needs: "describe_cluster" },
        { id: "nodes", title: "Nodes", page: nodesPage, item: nodePage, needs: "describe_cluster" },
        {
            id: "clients", title: "Clients", page: clientsPage, item: clientPage,
            needs: "describe_cluster",
        },
    ],
    Data: [
        { id: "topics", title: "Topics", page: topicsPage, item: topicPage },
        { id: "groups", title: "Groups", page: groupsPage, item: groupPage },
        { id: "tables", title: "Tables", page: tablesPage, item: tablePage },
        {
            id: "schemas", title: "Schemas", page: schemasPage, item: subjectPage,
            needs: "describe_schemas",
        },
        {
            id: "transactions", title: "Transactions", page: transactionsPage,
            needs: "describe_transactions",
        },
    ],
    Operations: [
        { id: "undo", title: "Undo", page: undoPage },
        { id: "balancer", title: "Balancer", page: balancerPage, needs: "describe_cluster" },
        { id: "tiering", title: "Tiering", page: tieringPage, needs: "describe_cluster" },
        { id: "links", title: "Links", page: linksPage, item: linkPage, needs: "describe_cluster" },
        {
            id: "runbooks", title: "Runbooks", page: runbooksPage, item: runbookPage,
            needs: "describe_cluster",
        },
    ],
    Access: [
        { id: "users", title: "Users", page: usersPage, needs: "describe_security" },
        { id: "tokens", title: "Tokens", page: tokensPage, needs: "user" },
        { id: "acls", title: "ACLs", page: aclsPage, needs: "describe_security" },
        { id: "quotas", title: "Quotas", page: quotasPage, needs: "describe_configuration" },
    ],
};
const SECTIONS = Object.values(MENU).flat();

const root = /** @type {HTMLElement} */ (document.getElementById("app"));

/** @type {Api.Session | null} */
let session = null;
/** @type {{path: string, visit: Visit, view: () => Child} | null} */
let current = null;
let isMenuOpen = false;
let logoutProblem = "";
let signOnProblem = "";

function redraw() {
    if (current) patch(root, current.view());
}

function focusMain() {
    const main = document.querySelector("main");
    if (main) main.focus({ preventScroll: true });
    window.scrollTo(0, 0);
}

function leave() {
    if (current) current.visit.hasEnded = true;
    current = null;
    closeDialog();
}

/** Starts again as this caller, with nothing left of what the last one saw. */
function adopt(/** @type {Api.Session} */ next) {
    session = next;
    logoutProblem = "";
    leave();
    navigate();
}

async function loadSession() {
    try {
        adopt(await request("GET session"));
    } catch (error) {
        leave();
        patch(root, h("main.alone", {}, failed(asFailure(error), loadSession)));
    }
}

async function start() {
    try {
        const signedOn = await finishSignOn();
        if (signedOn) return adopt(signedOn);
    } catch (error) {
        signOnProblem = asFailure(error).message;
        history.replaceState(null, "", address("login"));
    }
    return loadSession();
}

function navigate() {
    if (!session) return;
    const { caller } = session;
    const [path, search] = location.hash.replace(/^#\/?/, "").split("?");
    if (caller && (path === "" || (path === "login" && caller.kind !== "anonymous"))) {
        history.replaceState(null, "", address(allowed(caller)[0].id));
        navigate();
        return;
    }
    isMenuOpen = false;
    if (current && current.path === path) {
        closeDialog();
        current.visit.query = new URLSearchParams(search);
        current.visit.reload();
        return;
    }
    // On the first page, the first Tab is to reach the skip link.
    const isFirst = root.childElementCount === 0;
    leave();
    const visit = new Visit(new URLSearchParams(search), redraw, session);
    const isLogin = !caller || path === "login";
    const view = isLogin
        ? loginPage(visit, session, adopt, signOnProblem) : open(visit, path, session, caller);
    signOnProblem = "";
    current = { path, visit, view };
    redraw();
    const first = isLogin && root.querySelector("input");
    if (first) first.focus();
    else if (!isFirst) focusMain();
}

/** @param {Caller} caller */
function allowed(caller, sections = SECTIONS) {
    return sections.filter(({ needs }) =>
        !needs || (needs === "user" ? caller.kind === "user" : caller.may[needs]));
}

/** @param {Visit} visit @param {string} path @param {Api.Session} node @param {Caller} caller */
function open(visit, path, node, caller) {
    const [id, item, ...rest] = decode(path);
    const section = SECTIONS.find((one) => one.id === id);
    const page = section && rest.length === 0 && (item === undefined ? section.page : section.item);
    document.title = `${page ? visible(item || section.title) : "Not found"} · Chronik`;
    const content = (page || unknownPage)(visit, item);
    const skip = (/** @type {Event} */ event) => {
        event.preventDefault();
        focusMain();
    };
    return () => [
        h("a.skip", { href: "#main", onclick: skip }, "Skip to content"),
        sidebar(id, node, caller),
        h("main", { id: "main", key: path, tabindex: -1 }, content()),
    ];
}

/** The parts of a path; none if it is malformed. */
function decode(/** @type {string} */ path) {
    try {
        return path.split("/").map(decodeURIComponent);
    } catch (error) {
        return [];
    }
}

/** @type {Page} */
function unknownPage() {
    return () => [
        heading("Not found", "The console has no page at this address."),
        placeholder("empty", "No such page", h("a", { href: "#/" }, "Go to the start page")),
    ];
}

/** @param {string} currentID @param {Api.Session} node @param {Caller} caller */
function sidebar(currentID, node, caller) {
    const toggle = () => {
        isMenuOpen = !isMenuOpen;
        redraw();
    };
    const groups = Object.entries(MENU).map(([label, sections]) => {
        const links = allowed(caller, sections).map(({ id, title }) =>
            h("a", { key: id, href: address(id), "aria-current": id === currentID && "page" },
                icon(id), title));
        return links.length > 0 && h("div", { key: label, role: "group", "aria-label": label },
            h("p", { "aria-hidden": "true" }, label), links);
    });
    return h("header.sidebar", { "data-open": isMenuOpen },
        h("div.brand", {},
            h("img", { src: "console/icon.svg", alt: "" }), "Chronik",
            h("button.menu", {
                type: "button", "aria-label": "Menu", "aria-expanded": String(isMenuOpen),
                onclick: toggle,
            }, icon("menu"))),
        h("nav", { "aria-label": "Sections" }, groups),
        h("div.account", {},
            h("p.principal", {}, name(caller.principal)),
            caller.groups.length > 0 && h("details", {}, h("summary", {}, "Your groups"),
                caller.groups.map((group) => h("p", {}, name(group)))),
            h("p", {}, `Node ${node.node_id} · version ${node.version}`),
            caller.read_only && h("details", {}, h("summary", {}, "Read-only"),
                sentence(caller.read_only)),
            logoutProblem && notice("bad", logoutProblem),
            // A certificate logs each request in, so there is no session to end.
            caller.kind !== "anonymous"
                ? caller.expires_ms !== null
                    && h("button", { type: "button", onclick: endSession }, "Log out")
                : node.login.password && h("a.button", { href: address("login") }, "Log in")));
}

async function endSession() {
    try {
        const next = await logOut();
        history.replaceState(null, "", address());
        adopt(next);
    } catch (error) {
        logoutProblem = `You are still logged in. ${asFailure(error).message}`;
        redraw();
    }
}

window.addEventListener("hashchange", navigate);
// Another tab has logged in or out.
window.addEventListener("storage", loadSession);
sessionEvents.addEventListener("expired", loadSession);
start();
