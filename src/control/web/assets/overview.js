// The Overview tab.

import {historyCard} from "./charts.js";
import {counter, loadColumns, number} from "./columns.js";
import {html} from "./dom.js";
import {age, joined, milliseconds} from "./format.js";
import {writtenName} from "./names.js";
import {memberTone, toneOf, worstFirst} from "./status.js";
import {table} from "./table.js";
import {topologyCard} from "./topology.js";

function members({cluster: name, node, members: rows, vips, quorum}) {
    const owned = m => vips.filter(vip => vip.owner === m.name);
    const reachedAt = vips.length === 0 && rows.some(m => m.public_addresses)
        ? {label: "Public addresses", class: "wide", text: m => joined(...m.public_addresses || [])}
        : {label: "VIPs", class: "wide", text: m => joined(...owned(m).map(vip => vip.address)),
            small: m => joined(...owned(m).map(vip => `on ${vip.interface} for ${age(vip.since)}`))};
    const votes = `${quorum.met ? "quorum" : "no quorum"}, ${quorum.alive} of ${quorum.voters} voters alive`;
    return table({title: "Cluster", note: joined(name, quorum.voters > 0 && votes), rows: worstFirst(rows, memberTone),
        key: m => m.name, first: 10, columns: [
            {label: "Member", class: "name", text: m => m.name, small: m => joined(m.role, m.address)},
            {label: "State", class: "state", pill: m => [m.state, memberTone(m)], small: m => m.since && `for ${age(m.since)}`},
            reachedAt,
            {label: "Version", class: "version", text: m => m.version, small: m => m.config_differs && "configuration differs"},
            number("Round trip", m => m.name === node ? "this node" : m.rtt_ms && m.state === "alive" ? milliseconds(m.rtt_ms) : "–"),
        ]});
}

const dnsTable = ({read_at: readAt, names}) => table({title: "DNS failover", note: readAt && `read ${age(readAt)} ago`,
    rows: names, key: row => `dns ${row.name}`, first: 10, columns: [
        {label: "Name", class: "name", text: row => row.name},
        {label: "Addresses in DNS", class: "result long wide", text: row => row.summary},
    ]});

// Hosts with exceptions come first, because they are the ones to review.
const accessTable = hosts => table({title: "Who may enter", first: 10, empty: "No routes.",
    note: `by this node's routes${hosts.some(row => row.nodes) ? " and those of the nodes behind it" : ""}`,
    rows: [...hosts].sort((a, b) => (b.exceptions.length > 0) - (a.exceptions.length > 0)),
    key: row => `access ${row.host || `* ${row.listener}`}`, columns: [
        {label: "Host", class: "name wide", text: row => row.host ? writtenName(row.host) : `other names on ${row.listener}`},
        {label: "Access", class: "result access", pill: row => [row.who, "plain"], small: row => row.nodes && row.nodes.join(", ")},
        {label: "Exceptions", class: "result long", node: ({exceptions}) => exceptions.length > 0 &&
            html("ul", {}, exceptions.map(({where, who}) => html("li", {}, `except ${where}: `, html("strong", {}, who))))},
    ]});

const overview = data => [
    topologyCard(data),
    accessTable(data.access),
    historyCard(data.history),
    data.cluster.cluster !== null && members(data.cluster),
    Boolean(data.cluster.dns_failover) && dnsTable(data.cluster.dns_failover),
    table({title: "Listeners", rows: data.stat.listeners, key: row => row.pxname, first: 10, empty: "No listeners.", columns: [
        {label: "Listener", class: "name", text: row => row.pxname},
        {label: "State", class: "state", pill: row => [row.status, toneOf(row)]},
        ...loadColumns, counter("Limited", "dcon"), counter("Refused", "ereq"),
    ]}),
];

export const overviewView = {label: "Overview", needs: ["stat", "history", "responses", "certs", "access"], render: overview};
