// Searchable tables that show a page of rows at a time.
//
// A column has a `label` and may have a `class`. Its cell is made of these optional functions of a row:
// `text`, `pill` ([text, tone]), `node` and `small` (a second line). The search covers `text`, `pill` and
// `small`, except in columns of class "number". `shown` turns the text into the form for display, and the search covers both.

import {breakable, card, html, pill} from "./dom.js";
import {count} from "./format.js";

const PAGE_ROWS = 50;
const limits = new Map();
let words = [];

export function setSearch(text) {
    words = text.toLowerCase().split(/\s+/).filter(Boolean);
    limits.clear();
}

const limitOf = (title, first) => limits.get(title) || first;
export const showMore = (title, shown) => limits.set(title, shown + 2 * PAGE_ROWS);

function searchText(columns, row) {
    return columns.filter(column => column.class !== "number").flatMap(({text, shown, pill: state, small}) =>
        [text && text(row), shown && shown(text(row)), state && state(row)[0], small && small(row)]).filter(Boolean).join(" ").toLowerCase();
}

function cell(column, row) {
    const small = column.small && column.small(row), text = column.text && column.text(row);
    const isHeading = /name|state|action/.test(column.class);
    return html("td", {"class": column.class, "data-label": isHeading ? undefined : column.label},
        column.pill && pill(...column.pill(row)), column.node ? column.node(row) : column.shown ? breakable(column.shown(text)) : text,
        small && html("small", {}, small));
}

// `matches(row, word)` may accept a row whose text lacks the word.
export function table({title, note, columns, rows, key, empty, matches = () => false, first = PAGE_ROWS}) {
    const found = words.length === 0 ? rows : rows.filter(row => {
        const text = searchText(columns, row);
        return words.every(word => text.includes(word) || matches(row, word));
    });
    const shown = found.slice(0, limitOf(title, first));
    const total = found.length < rows.length ? `${count(found.length)} of ${count(rows.length)}` : `${count(rows.length)} total`;
    if (found.length === 0)
        return card(title, note, html("p", {class: "muted"}, rows.length > 0 ? "Nothing matches the search." : empty));
    return card(title, note ? `${total} · ${note}` : total,
        html("table", {"aria-label": title},
            html("thead", {}, html("tr", {}, columns.map(c => html("th", {class: c.class, scope: "col"}, c.label)))),
            html("tbody", {}, shown.map(row => html("tr", {"data-key": key && key(row)}, columns.map(c => cell(c, row)))))),
        shown.length < found.length && html("button",
            {"type": "button", "class": "more", "data-more": title, "data-shown": shown.length},
            `Show more (${count(found.length - shown.length)} hidden)`));
}
