// The views behind the tabs. Each names the data that it needs and returns its elements.

import {actionButton, areEnabled} from "./actions.js";
import {certificatesView} from "./certificates.js";
import {dailyBars} from "./charts.js";
import {counter, loadColumns, nameColumn, number} from "./columns.js";
import {card, html, message, viewUrl} from "./dom.js";
import {age, bytes, clock, count, duration, joined, milliseconds, plural} from "./format.js";
import {failureSubject, includesHost, isFault, outcome, remedy} from "./hosts.js";
import {pathOf, writtenName, writtenText} from "./names.js";
import {networksOverlap} from "./networks.js";
import {overviewView} from "./overview.js";
import {shortTarget, siteBackends} from "./sites.js";
import {backendState, failureTone, protocolOf, serverLabel, serviceTone, toneOf, worstFirst} from "./status.js";
import {table} from "./table.js";
import {topView} from "./top.js";

const actionColumn = node => areEnabled() ? [{label: "Action", class: "action", node}] : [];
const actionsNote = ({actions}) => !actions.enabled && html("p", {class: "muted"}, message(actions.reason));

// --- failures ---

function failureTable(title, note, rows, first) {
    return table({title, note, rows, first, empty: "None in the last hour.", columns: [
        {label: "Host", class: "name wide host", text: row => failureSubject(row) + (row.path || ""), shown: writtenText,
            small: row => joined(row.node, row.host && row.listener, row.server)},
        {label: "Result", class: "result", pill: row => [outcome(row, row.count), isFault(row) ? "bad" : "plain"],
            small: row => `last ${age(row.last)} ago`},
        {label: "Cause", class: "wide", text: row => row.text, node: row => message(row.text), small: row => row.cause},
        {label: "Advice", class: "wide", text: remedy, node: row => message(remedy(row))},
    ]});
}

function failureView({failures: {failures: rows, missing, omitted}}) {
    const byClient = row => row.blame === "client" || row.cause === "maintenance";
    const gap = missing.length > 0 && `no reply from ${missing.join(", ")}`;
    return [
        failureTable("Failures", gap ? joined("last hour", gap) : "last hour, all nodes", rows.filter(row => !byClient(row))),
        failureTable("Refused requests",
            joined("bad requests, access rules, limits and maintenance", gap, omitted > 0 && `${count(omitted)} more omitted`),
            rows.filter(byClient), 10),
    ];
}

// --- servers ---

const serverName = row => `${row.pxname}/${row.svname}`;
const serverAddress = row => row.addr !== row.svname && row.addr;
const lastCheck = row => !row.check_status ? "not checked" : row.check_code ? `HTTP status ${row.check_code}` : row.last_chk || "passed";
const checkCode = row => row.check_status + (row.check_duration && ` in ${milliseconds(row.check_duration)}`);

// The status DOWN hides a drain. The notices reveal it, unless there are too many to list.
function serverActions(row, {problems, notice}) {
    const notices = problems.filter(problem => problem.severity === "notice");
    if (/^(DRAIN|MAINT)$/.test(row.status) || notices.some(({kind, subject}) => kind === "server_disabled" && subject === serverName(row)))
        return ["ready"];
    return /^DOWN/.test(row.status) && notices.length < notice ? ["drain", "ready"] : ["drain"];
}

const outlierTable = rows => rows.length > 0 && table({title: "Ejected and hung servers", rows, key: serverName, first: 10, columns: [
    nameColumn("Server", serverName, serverAddress),
    {label: "State", class: "state", pill: row => [serverLabel(row), toneOf(row)], small: row => `for ${age(row.outlier.since)}`},
    {label: "Evidence", class: "wide", text: row => row.outlier.evidence,
        small: ({outlier: {returning_percent: percent}}) => percent !== null && `returning with ${percent}\u00a0% of its traffic`},
]});

// Only faults change the order, so that a row stays in place when it is drained.
const servers = data => [
    outlierTable(data.stat.servers.filter(row => row.outlier)),
    table({title: "Servers", rows: worstFirst(data.stat.servers, row => toneOf(row) === "bad" ? "bad" : "good"),
        key: serverName, empty: "No servers.", columns: [
            nameColumn("Server", serverName, row => joined(serverAddress(row), row.bck === "1" && "backup")),
            {label: "State", class: "state", pill: row => [serverLabel(row), toneOf(row)],
                small: row => `for ${row.outlier ? age(row.outlier.since) : duration(Number(row.lastchg))}`},
            number("Weight", row => row.weight + (row.throttle && ` of ${row.uweight}`)),
            ...loadColumns, counter("Connect errors", "econ"),
            {label: "Last check", class: "wide", text: lastCheck, small: checkCode},
            ...actionColumn(row => serverActions(row, data.problems).map(action => actionButton(action, serverName(row)))),
        ]}),
    table({title: "Backends", rows: worstFirst(data.stat.backends, row => backendState(row)[1]), key: row => row.pxname,
        empty: "No backends.", matches: (row, word) => word.startsWith(`${row.pxname.toLowerCase()}/`), columns: [
            nameColumn("Backend", row => row.pxname, row => row.algo),
            {label: "Servers", class: "state", pill: backendState},
            ...loadColumns, counter("Queued", "qcur"), counter("Retries", "wretr"),
            number("Connect", row => milliseconds(row.ctime)), number("Session", row => milliseconds(row.ttime)),
        ]}),
    actionsNote(data),
];

// --- routes ---

const coversHost = (names, word) => names.some(name => includesHost(name, word));
const middlewareOf = route => route.middleware.map(({name, types}) =>
    name && types.length > 0 ? `${name} (${types.join(", ")})` : name || types.join(", ")).join(", ");

function clusterHosts({hosts}) {
    const rows = hosts.flatMap(({host, nodes, forwarded_to: peer}) => nodes.map(node => ({host, peer, ...node})));
    return table({title: "Hosts in the cluster", rows: worstFirst(rows, serviceTone), empty: "No node announces a host.",
        matches: (row, word) => coversHost([row.host], word), columns: [
            {label: "Host", class: "name wide", text: row => row.host === "*" ? "any host" : writtenName(row.host)},
            {label: "State", class: "state", pill: row => [row.state, serviceTone(row)], small: row => row.reason},
            {label: "Node", text: row => row.node, small: row => row.listener},
            {label: "Target", class: "wide", text: row => shortTarget(row.target, row.host), shown: writtenText,
                small: row => row.peer === row.node ? "gets the requests that this node forwards" : ""},
        ]});
}

function routes(data) {
    const backends = new Map(data.stat.backends.map(backend => [backend.pxname, backend]));
    const ofSites = siteBackends(data.routes);
    const label = name => {
        const names = ofSites.has(name) && backends.has(name) && backends.get(name).servers.map(server => server.svname);
        return !names ? writtenName(name) : names.length > 2 ? plural(names.length, "server") : names.join(", ");
    };
    const link = name => {
        const [text, tone] = backends.has(name) ? backendState(backends.get(name)) : ["removed", "plain"];
        return html("div", {}, html("a", {href: viewUrl("servers", name)}, label(name)), " ", html("span", {class: `pill ${tone}`}, text));
    };
    return [table({title: "Routes", rows: data.routes, empty: "No routes.", matches: (route, word) => coversHost(route.hosts, word), columns: [
        {label: "Hosts", class: "name wide", text: route => route.display_hosts.join(", ") || "any host"},
        {label: "Path", class: "long", text: route => pathOf(route) || "any",
            small: route => joined(route.match && `if ${route.match}`, route.priority && `priority ${route.priority}`)},
        {label: "Listener", text: route => route.listener, small: protocolOf},
        {label: "Source", text: route => route.source, small: route => route.line && `line ${route.line}`},
        {label: "Middleware", class: "wide", text: middlewareOf},
        {label: "Target", class: "wide", text: route => route.response || [...route.backends, ...route.backends.map(label)].join(" "),
            node: route => route.response || route.backends.map(link),
            small: route => route.nodes.length > 0 && `on ${route.nodes.join(", ")}`},
    ]}), data.cluster.members.length > 1 && clusterHosts(data.services)];
}

// --- status codes ---

const responseName = row => row.server === null ? row.backend : `${row.backend}/${row.server}`;
const classColumn = name => number(name, row => row.has_codes ? count(row.classes[name]) : "–");
const percentile = name => number(name, row => row.first_byte_ms ? milliseconds(row.first_byte_ms[name]) : "–");
const OWN_RESPONSES = "(aegislb)";

function statusCodes(row) {
    if (row.has_codes)
        return joined(...Object.entries(row.codes).map(([code, n]) => `${code}:\u00a0${count(n)}`));
    return row.codes_on.length > 0 ? `see ${row.codes_on.join(", ")}` : "none seen by this node";
}

function responseTable(title, label, rows) {
    return table({title, note: "last 5 minutes; p50 to p99 are the time to first byte", key: responseName, empty: "None.",
        rows: rows.sort((a, b) => b.failed - a.failed || b.finished - a.finished), columns: [
            nameColumn(label, responseName, row => row.backend === OWN_RESPONSES && "responses without a backend"),
            {label: "Failed", class: "state", pill: row => [`${count(row.failed)} of ${count(row.finished)} failed`, failureTone(row)],
                small: row => row.abandoned > 0 && `${count(row.abandoned)} abandoned`},
            ...["2xx", "3xx", "4xx", "5xx"].map(classColumn), ...["p50", "p95", "p99"].map(percentile),
            {label: "Codes", class: "wide", text: statusCodes},
        ]});
}

const responses = data => [
    responseTable("By backend", "Backend", data.responses.filter(row => row.server === null)),
    responseTable("By server", "Server", data.responses.filter(row => row.server !== null)),
];

// --- traffic ---

function trafficTable(title, totals) {
    const today = new Date().toISOString().slice(0, 10), month = today.slice(0, 7);
    const previous = new Date(new Date(month) - 1).toISOString().slice(0, 7);
    const amount = (period, key) => period ? period[key] : 0;
    const column = (label, periodOf) => ({label, class: "number", text: row => bytes(amount(periodOf(row), "total")),
        small: row => `in ${bytes(amount(periodOf(row), "ingress"))}, out ${bytes(amount(periodOf(row), "egress"))}`});
    const services = Object.entries(totals.services).map(([name, service]) => ({...service, name}))
        .sort((a, b) => amount(b.months[month], "total") - amount(a.months[month], "total"));
    return table({title, note: totals.nodes.join(", "), rows: [{...totals, name: "(all)"}, ...services], key: row => row.name, first: 10,
        columns: [{label: "Service", class: "name wide", text: row => row.name, shown: writtenName}, column("Today", row => row.days[today]),
            column("This month", row => row.months[month]), column("Last month", row => row.months[previous])]});
}

function traffic({traffic: all, cluster}) {
    const scopes = [["Cluster", cluster.cluster !== null && all.cluster], ["This node", all.node], ["Backend tier", all.backend_tier]]
        .filter(([, totals]) => totals && totals.nodes.length > 0);
    return [
        card("Daily traffic", joined("UTC", all.missing.length > 0 && `no totals from ${all.missing.join(", ")}`),
            html("div", {class: "graphs"}, scopes.map(([title, totals]) => dailyBars(title, totals.days)))),
        ...scopes.map(([title, totals]) => trafficTable(title, totals)),
    ];
}

// --- bans and events ---

const bans = data => [
    table({title: "Bans", note: "newest first", key: ban => ban.address, empty: "No address is banned.",
        matches: (ban, word) => networksOverlap(word, ban.address),
        rows: [...data.bans].sort((a, b) => a.since < b.since ? 1 : a.since > b.since ? -1 : 0), columns: [
            {label: "Source", class: "name wide", text: ban => ban.address},
            {label: "Time left", text: ban => ban.left_s === null ? "until unban" : duration(ban.left_s)},
            {label: "Since", node: ban => clock(ban.since)},
            {label: "Node", text: ban => ban.node},
            {label: "Reason", class: "wide", text: ban => ban.reason || "no reason given"},
            ...actionColumn(ban => actionButton("unban", ban.address)),
        ]}),
    actionsNote(data),
];

const eventTone = ({text}) => / is (DOWN|ejected|hung)|no server/.test(text) ? "text-bad"
    : / is (UP|back in service)/.test(text) ? "text-good" : undefined;

const events = data => [table({title: "Events", note: "newest first", rows: data.events, empty: "No events.", columns: [
    {label: "Time", class: "name wide time", text: event => clock(event.time)},
    {label: "Event", class: "wide", text: event => event.text, shown: writtenText,
        node: event => html("span", {class: eventTone(event)}, writtenText(event.text))},
]})];

// `search` is the placeholder of the search field.
export const views = new Map([
    ["overview", overviewView],
    ["failures", {label: "Failures", needs: ["failures"], render: failureView, search: "Search by host, node or cause"}],
    ["servers", {label: "Servers", needs: ["stat", "responses"], render: servers, search: "Search by name, address or state"}],
    ["routes", {label: "Routes", needs: ["routes", "stat", "responses"], render: routes, search: "Search by host, middleware or source"}],
    ["responses", {label: "Status codes", needs: ["responses"], render: responses, search: "Search by backend, server or code"}],
    ["top", topView],
    ["certificates", certificatesView],
    ["traffic", {label: "Traffic", needs: ["traffic"], render: traffic, search: "Search by service"}],
    ["bans", {label: "Bans", needs: ["bans"], render: bans, search: "Search by address, node or reason"}],
    ["events", {label: "Events", needs: ["events"], render: events, search: "Search events"}],
]);
