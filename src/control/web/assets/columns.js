// Table columns that several views share.

import {bytes, count} from "./format.js";
import {writtenServer} from "./names.js";

export const number = (label, text, small) => ({label, text, small, class: "number"});
export const nameColumn = (label, text, small) => ({label, text, small, class: "name", shown: writtenServer});
export const counter = (label, key) => number(label, row => count(row[key]));

export const loadColumns = [
    number("Open", row => count(row.scur), row => row.slim && `of ${count(row.slim)}`),
    counter("New/s", "rate"),
    counter("Total", "stot"),
    number("In", row => bytes(row.bin)),
    number("Out", row => bytes(row.bout)),
];
