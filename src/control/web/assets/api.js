// Loads the node's data.

import {learnNames} from "./names.js";

const TIMEOUT_MS = 12000;

// HAProxy's CSV: quoted where needed, with a comma after the last cell.
function parseCsv(text) {
    const [head, ...lines] = text.trim().replace(/^# /, "").split("\n").map(line =>
        [...line.matchAll(/(?:"((?:[^"]|"")*)"|([^,]*)),/g)].map(([, quoted, plain]) =>
            quoted === undefined ? plain : quoted.replaceAll("\"\"", "\"")));
    return lines.map(cells => Object.fromEntries(head.map((name, i) => [name, cells[i]])));
}

// Splits the rows by HAProxy's `type` column, and gives each backend its servers.
function parseStat(text) {
    const rows = parseCsv(text), ofType = type => rows.filter(row => row.type === type);
    const backends = new Map(ofType("1").map(row => [row.pxname, {...row, servers: []}]));
    const servers = ofType("2").filter(row => backends.has(row.pxname));
    servers.forEach(row => backends.get(row.pxname).servers.push(row));
    return {listeners: ofType("0"), backends: [...backends.values()], servers};
}

const parseInfo = text => Object.fromEntries(JSON.parse(text).map(item => [item.field.name, item.value.value]));

// The sources that differ from plain JSON at api/v1/NAME, loaded on every refresh.
const sources = {
    info: {parse: parseInfo},
    stat: {url: ";csv", parse: parseStat},
    failures: {maxAgeMs: 3000},
    history: {maxAgeMs: 5000},
    services: {maxAgeMs: 5000},
    bans: {maxAgeMs: 10000},
    access: {maxAgeMs: 5000},
    actions: {maxAgeMs: 15000},
    certs: {maxAgeMs: 15000},
    routes: {parse: text => learnNames(JSON.parse(text)), maxAgeMs: 15000},
    top: {maxAgeMs: 5000},
    traffic: {maxAgeMs: 15000},
};

// The latest value of each source.
export const data = {};
const loadedAt = new Map(), receivedAt = new Map();

// Returns the time of the oldest of these sources, which must have been loaded.
export const timeOfData = names => Math.min(...names.map(name => receivedAt.get(name)));

export const expire = () => loadedAt.clear();

// Gives each server's row of `show stat` the `outlier` of its row in `responses`.
function joinOutliers({stat, responses}) {
    const outliers = new Map(responses.filter(row => row.outlier).map(row => [`${row.backend}/${row.server}`, row.outlier]));
    for (const row of stat.servers)
        row.outlier = outliers.get(`${row.pxname}/${row.svname}`);
}

function joinRestarts({stat, problems: {problems}}) {
    const names = new Set(problems.filter(({kind}) => kind === "backend_restarting").map(({subject}) => subject));
    for (const row of stat.backends)
        row.isRestarting = names.has(row.pxname);
}

export async function load(name) {
    const {url = `api/v1/${name}`, parse = JSON.parse, maxAgeMs = 0} = sources[name] || {};
    if (performance.now() - loadedAt.get(name) < maxAgeMs)
        return;
    const response = await request(url);
    if (!response.ok)
        throw new Error(`status ${response.status} for ${url}`);
    data[name] = parse(await response.text());
    loadedAt.set(name, performance.now());
    receivedAt.set(name, Date.now());
    if ((name === "stat" || name === "responses") && data.stat && data.responses)
        joinOutliers(data);
    if ((name === "stat" || name === "problems") && data.stat && data.problems)
        joinRestarts(data);
}

// A route may serve the page below a prefix, or only with a query, so each request repeats both. Its own
// `query` comes first, because the node reads the first value of a parameter.
export function request(path, options = {}, query = "") {
    const search = [query, location.search.slice(1)].filter(Boolean).join("&");
    return fetch(`${location.origin}${location.pathname.replace(/\/$/, "")}/${path}${search && "?"}${search}`,
        {...options, cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS)});
}
