// Sign-in, and the drain, ready and unban buttons. The session token stays in this tab's sessionStorage
// and travels in a header of its own, so the browser never attaches it to another site's request.

import {data, request} from "./api.js";
import {byId, html, setText} from "./dom.js";
import {writtenServer} from "./names.js";

const STORAGE_KEY = "aegislb-session", RESULT_MS = 10000;
const ACTIONS = {
    drain: {label: "Drain", done: "is draining", effect: "The server gets no new clients on any node. Open connections continue."},
    ready: {label: "Ready", done: "is ready", effect: "The server gets clients again on every node while it is up."},
    unban: {label: "Unban", done: "is no longer banned", effect: "Everyone at this address is admitted again, on every node."},
};
let pending = null; // the action that the dialog confirms; null for a plain sign-in
let resultTimer;

export const areEnabled = () => Boolean(data.actions && data.actions.enabled);

export const actionButton = (action, target) => html("button",
    {"type": "button", "data-action": action, "data-target": target, "aria-label": `${ACTIONS[action].label} ${writtenServer(target)}`},
    ACTIONS[action].label);

function session() {
    const saved = areEnabled() && JSON.parse(sessionStorage.getItem(STORAGE_KEY));
    return saved && saved.until > Date.now() ? saved : null;
}

export function showAccount() {
    byId("account").hidden = !areEnabled();
    setText(byId("account"), session() ? `Sign out ${session().user}` : "Sign in");
}

// Returns the response's text, and throws it if the request was refused.
async function post(name, authorization, query) {
    const options = {method: "POST", headers: {"Aegislb-Authorization": authorization}};
    const response = await request(`api/v1/actions/${name}`, options, query)
        .catch(() => Promise.reject(new Error("The node did not respond. Check its state before you try again.")));
    const text = (await response.text()).trim();
    if (response.headers.has("Aegislb-Sign-In"))
        sessionStorage.removeItem(STORAGE_KEY);
    if (!response.ok)
        throw new Error(text);
    return text;
}

async function signIn() {
    const user = byId("user").value.trim(), utf8 = new TextEncoder().encode(`${user}:${byId("password").value}`);
    byId("password").value = "";
    const {token, expires_in_s: seconds} = JSON.parse(await post("login", `Basic ${btoa(String.fromCharCode(...utf8))}`));
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify({user, token, until: Date.now() + 1000 * seconds}));
}

// The token is kept if the node could not revoke it, so that the user can try again.
async function signOut() {
    try {
        await post("logout", `Bearer ${session().token}`);
        sessionStorage.removeItem(STORAGE_KEY);
    } catch (error) {
        if (session())
            setText(byId("result"), `Still signed in. ${error.message}`);
    }
    showAccount();
}

function showCredentials() {
    byId("credentials").hidden = byId("credentials").disabled = session() !== null;
}

function openDialog(action) {
    const {label = "Sign in", effect = "Use an account from this node's user file."} = action ? ACTIONS[action.name] : {};
    pending = action;
    setText(byId("dialog-title"), action ? `${label}: ${writtenServer(action.target)}` : label);
    setText(byId("dialog-text"), effect);
    setText(byId("dialog-error"), "");
    setText(byId("confirm"), label);
    showCredentials();
    byId("dialog").showModal();
}

// A reply to a successful command is a warning, so it stays until it is clicked.
async function perform({name, target}) {
    const {token} = session() || {};
    const warning = await post(name, `Bearer ${token}`, `target=${encodeURIComponent(target)}`);
    setText(byId("result"), `${writtenServer(target)} ${ACTIONS[name].done}. ${warning}`.trim());
    clearTimeout(resultTimer);
    if (!warning)
        resultTimer = setTimeout(() => byId("result").replaceChildren(), RESULT_MS);
}

async function submit(onChange) {
    const action = pending;
    byId("confirm").disabled = true;
    try {
        if (!byId("credentials").disabled)
            await signIn();
        if (action)
            await perform(action);
        byId("dialog").close();
    } catch (error) {
        setText(byId("dialog-error"), error.message);
        showCredentials();
        byId(session() ? "cancel" : "password").focus();
    }
    byId("confirm").disabled = false;
    showAccount();
    onChange();
}

export function startActions(onChange) {
    byId("view").addEventListener("click", ({target: {dataset}}) => {
        if (dataset.action)
            openDialog({name: dataset.action, target: dataset.target});
    });
    byId("account").addEventListener("click", () => {
        if (session())
            signOut();
        else
            openDialog(null);
        showAccount();
    });
    byId("form").addEventListener("submit", event => {
        event.preventDefault();
        submit(onChange);
    });
    byId("cancel").addEventListener("click", () => byId("dialog").close());
    byId("dialog").addEventListener("close", () => byId("form").reset());
    byId("result").addEventListener("click", () => byId("result").replaceChildren());
}
