// The Top tab: who is visiting, and what is busy, slow or failing.

import {counter, number} from "./columns.js";
import {bytes, joined, milliseconds} from "./format.js";
import {writtenText} from "./names.js";
import {table} from "./table.js";

function topTables({top: lists}) {
    const note = joined("last 5 minutes", lists.approximate && "approximate",
        lists.missing.length > 0 ? `no reply from ${lists.missing.join(", ")}` : "all nodes");
    const list = (title, label, rows) => table({title, note, rows, first: 10, empty: "None.", columns: [
        {label, class: "name wide", text: row => row.client || row.host + row.path, shown: writtenText},
        counter("Requests", "requests"),
        number("Bytes", row => bytes(row.bytes)),
        counter("Errors", "errors"),
        counter("4xx", "client_errors"),
        number("First byte", row => milliseconds(row.first_byte_ms.mean), row => `max ${milliseconds(row.first_byte_ms.max)}`),
    ]});
    return [
        list("Busiest clients", "Client", lists.clients),
        list("Most requested paths", "Path", lists.requested),
        list("Slowest paths", "Path", lists.slowest),
        list("Most failing paths", "Path", lists.failing),
    ];
}

export const topView = {label: "Top", needs: ["top"], render: topTables, search: "Search by host, path or client"};
