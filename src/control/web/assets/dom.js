// Builds elements and updates the page in place. Strings always become text nodes, never markup.

import {writtenText} from "./names.js";

export const byId = id => document.getElementById(id);

function fill(element, attributes, children) {
    for (const [name, value] of Object.entries(attributes))
        if (value !== undefined)
            element.setAttribute(name, value);
    element.append(...children.flat().filter(Boolean));
    return element;
}

// Undefined attributes and empty children are skipped.
export const html = (name, attributes, ...children) => fill(document.createElement(name), attributes, children);
export const svg = (name, attributes, ...children) =>
    fill(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);

// `tone` is "good", "warn", "bad" or "plain".
export const pill = (text, tone) => html("span", {class: `pill ${tone}`}, text);
export const viewUrl = (view, search) => `#${view}${search ? `?${new URLSearchParams({q: search})}` : ""}`;
export const card = (title, note, ...children) => html("section", {"class": "card", "data-key": title},
    html("header", {}, html("h2", {}, title), html("span", {class: "muted"}, note)), ...children);

// Lets "BACKEND/SERVER" wrap after the slash, instead of inside an address.
export const breakable = name => name.split("/").flatMap((part, i) => i > 0 ? ["/", html("wbr", {}), part] : part);

// Shows the `commands` in a message as code. A rule such as Host(`a.example`) keeps its backticks.
export const message = text => text.split(/(\w\(`[^)]*\)|`[^`]+`)/).map((part, i) =>
    i % 2 === 1 && part.startsWith("`") ? html("code", {}, part.slice(1, -1)) : writtenText(part));

const keyOf = node => node.dataset && node.dataset.key;

function updateNode(old, next) {
    if (old.nodeType === Node.TEXT_NODE) {
        if (old.data !== next.data)
            old.data = next.data;
        return;
    }
    for (const name of old.getAttributeNames())
        if (!next.hasAttribute(name))
            old.removeAttribute(name);
    for (const {name, value} of next.attributes)
        if (old.getAttribute(name) !== value)
            old.setAttribute(name, value);
    update(old, [...next.childNodes]);
}

// Gives `parent` these children. It reuses existing nodes, matched by data-key or else by position,
// so a refresh keeps the focus and the selection.
export function update(parent, children) {
    const existing = [...parent.childNodes];
    const keyed = new Map(existing.filter(keyOf).map(node => [keyOf(node), node]));
    const unkeyed = existing.filter(node => !keyOf(node));
    const nodes = children.filter(Boolean).map(next => {
        const old = keyOf(next) ? keyed.get(keyOf(next)) : unkeyed.shift();
        keyed.delete(keyOf(next));
        if (!old || old.nodeName !== next.nodeName)
            return next;
        updateNode(old, next);
        return old;
    });
    const kept = new Set(nodes);
    existing.filter(node => !kept.has(node)).forEach(node => node.remove());
    nodes.forEach((node, i) => {
        if (parent.childNodes[i] !== node)
            parent.insertBefore(node, parent.childNodes[i] || null);
    });
}

export const setText = (element, text) => update(element, [document.createTextNode(text)]);
