// Lists the hosts, and rates each by what its clients get.

import {age, count, joined, plural} from "./format.js";
import {siteBackends} from "./sites.js";
import {countOutliers, failureTone, isUp, restartState, worstFirst} from "./status.js";

const SHARED_FAILURES_BAD = 3;

export const includesHost = (pattern, host) => pattern === host || pattern.startsWith("*.") && host.endsWith(pattern.slice(1));

// Returns the host itself and the wildcards that include it, the most specific first.
const patternsOf = host => [host, ...host.split(".").slice(1).map((_, i, labels) => `*.${labels.slice(i).join(".")}`)];

export function groupBy(items, keysOf) {
    const groups = new Map();
    for (const item of items)
        for (const key of keysOf(item))
            (groups.get(key) || groups.set(key, []).get(key)).push(item);
    return groups;
}

// --- failures ---

// Scanners and guards cause failures on every healthy site, so those of clients do not count.
export const isFault = failure => failure.recent > 0 && failure.blame !== "client" && failure.cause !== "maintenance";
export const failureSubject = failure => failure.host || `listener ${failure.listener}`;
export const remedy = ({fix, confirmed}) => confirmed ? fix : `possible remedy: ${fix}`;
const recentSum = failures => failures.reduce((sum, failure) => sum + failure.recent, 0);

export const outcome = ({status, key}, n) => /^cors\./.test(key) ? `${plural(n, "CORS preflight")} refused`
    : status >= 400 ? `${plural(n, "request")} got ${status}`
        : status >= 200 ? `${plural(n, "response")} broke off` : `${plural(n, "connection")} failed`;

// Returns the failures in one list for each cause, the most frequent first.
export const byCause = failures => [...groupBy(failures, ({text}) => [text]).values()].sort((a, b) => recentSum(b) - recentSum(a));

// Names the status only if all of the failures have the same.
export const failureSummary = failures => failures.every(({status}) => status === failures[0].status)
    ? outcome(failures[0], recentSum(failures)) : `${plural(recentSum(failures), "request")} failed`;

// --- the list ---

// A route without names has a host of its own for each listener.
const anyHost = listener => `* ${listener}`;
const hostKeys = route => route.hosts.length > 0 ? route.hosts : route.backends.length > 0 ? [anyHost(route.listener)] : [];

// A passthrough balancer has a few wildcards, and the members behind it announce the real names.
function listHosts({routes, cluster, services}) {
    const own = groupBy(routes, hostKeys), replaced = new Set(), hosts = new Map();
    const announced = cluster.members.length > 1 ? services.hosts.filter(({host}) => host !== "*") : [];
    const listeners = [...new Set(routes.map(route => route.listener))];
    for (const [key, list] of own)
        hosts.set(key, {key, routes: list, nodes: [], unrouted: [], failures: []});
    for (const {host, nodes, no_route: unrouted, forwarded_to: peer} of announced) {
        const list = listeners.flatMap(listener => {
            const isUsed = route => route.listener === listener && (route.mode !== "tcp" || route.tls);
            const key = [...patternsOf(host), anyHost(listener)].find(name => (own.get(name) || []).some(isUsed));
            const found = key ? own.get(key).filter(isUsed) : [];
            if (key !== host && found.some(route => route.mode === "passthrough"))
                replaced.add(key);
            return found;
        });
        hosts.set(host, {key: host, routes: list, nodes, unrouted, peer, failures: []});
    }
    announced.forEach(({host}) => replaced.delete(host));
    replaced.forEach(key => hosts.delete(key));
    return hosts;
}

// Returns the other nodes that serve a host which this node passes through.
export const nodesBehind = data => [...new Set([...listHosts(data).values()]
    .filter(({routes}) => routes.some(route => route.mode === "passthrough")).flatMap(({nodes}) => nodes.map(({node}) => node)))]
    .filter(node => node !== data.cluster.node);

// --- problems ---

const PROBLEM_LABELS = {host_broken: "broken for visitors", websockets_refused: "WebSockets refused"};

// The subject of these kinds is a host name, even if no route lists it.
const namesHost = ({kind}) => /^(host|websockets)_/.test(kind);

// A certificate's problem lists the hosts that get that certificate.
const certificateLabel = ({text}) =>
    /has expired/.test(text) ? "certificate expired" : /expires soon/.test(text) ? "certificate expires soon" : "no valid certificate";
const certificateNodes = ({kind, text}, self) => kind === "certificate" ? [self] : / on (.*?[^,]) /.exec(text)[1].split(", ");

// Returns the hosts that a problem is about. Nodes, backends, files and servers' DNS names can resemble a host, but are none.
function hostsOf(problem, hosts, cluster) {
    const find = name => patternsOf(name).map(key => hosts.get(key)).find(Boolean);
    const {kind, subject} = problem, host = find(subject);
    if (problem.hosts)
        return [...new Set(problem.hosts.split(" ").map(find).filter(Boolean))];
    if (namesHost(problem))
        return host ? [host] : [...hosts.values()].filter(({key, routes}) => key.startsWith("* ") && routes[0].mode !== "tcp");
    if (kind.startsWith("backend_"))
        return hosts.has(subject) ? [host] : [];
    const isNode = !/^(route_|renewal_|certificate$)/.test(kind) && [cluster.node, ...cluster.members.map(({name}) => name)].includes(subject);
    return host && !isNode && !subject.includes("/") && kind !== "dns_failing" ? [host] : [];
}

// Returns the problems that keep a host from being green, except maintenance. Many healthy applications are slow.
export const hostProblems = (data, hosts = listHosts(data)) => data.problems.problems.filter(problem =>
    !/^(host_maintenance|backend_slow)$/.test(problem.kind) && (namesHost(problem) || hostsOf(problem, hosts, data.cluster).length > 0));

// Adds words only if `states` shows nothing as bad. Clients do not notice a stopped backend while a peer gets its requests.
function problemState({key, peer}, problems, states) {
    const toneFor = ({severity, kind}) => severity === "critical" && !(peer && kind === "backend_down") ? "bad" : "warn";
    const [worst] = worstFirst(problems, toneFor);
    if (!worst || !namesHost(worst) && states.some(([, tone]) => tone === "bad" || tone === toneFor(worst)))
        return [];
    if (worst.hosts)
        return [[certificateLabel(worst), toneFor(worst)]];
    const label = PROBLEM_LABELS[worst.kind] || worst.kind.replaceAll("_", " ");
    const text = worst.severity === "notice" ? label.replace("broken", "may be broken") : label;
    return [[worst.subject === key ? text : `${worst.subject}: ${text}`, toneFor(worst)]];
}

// --- the state ---

function certificateState({key, routes}, certs) {
    const isValid = cert => (!cert.acme || cert.acme.issued) && new Date(cert.not_after) > Date.now();
    const found = patternsOf(key).slice(0, 2).flatMap(name => certs.get(name) || []);
    const isNeeded = /^[^*].*[^\d]$/.test(key) && routes.some(route => route.tls && route.hosts.includes(key));
    return isNeeded && !found.some(isValid) && ["no valid certificate", "bad"];
}

function serverState({routes, nodes, peer}, backends) {
    const servers = backends.flatMap(backend => backend.servers), up = servers.filter(isUp).length;
    const serving = nodes.filter(node => node.state === "serving").length;
    const isPassed = routes.length > 0 && routes.every(route => route.mode === "passthrough");
    const restarting = backends.filter(backend => backend.isRestarting);
    if (restarting.length > 0 && !peer)
        return restartState(restarting.reduce((sum, {qcur}) => sum + Number(qcur), 0));
    if (nodes.length > 0 && !(isPassed && up === 0))
        return [joined(`${serving} of ${nodes.length} serving`, peer && `forwarded to ${peer}`),
            serving === nodes.length ? "good" : nodes.some(node => node.state !== "not serving") ? "warn" : "bad"];
    if (routes.some(route => /^closed/.test(route.response)))
        return ["route closed", backends.length > 0 ? "warn" : "bad"];
    if (backends.length === 0)
        return [routes[0].response, "good"];
    if (up === 0)
        return ["no server up", "bad"];
    return backends.every(backend => backend.servers.some(isUp)) ? ["", "good"] : ["a backend is down", "warn"];
}

// A site's own backend has no box that could show the loss of a server.
function capacityState(backends) {
    const servers = backends.flatMap(backend => backend.servers), up = servers.filter(isUp).length;
    return up > 0 && up < servers.length && [`${up} of ${servers.length} servers up`, "warn"];
}

function outlierState(backends) {
    const servers = backends.flatMap(backend => backend.servers);
    const hung = countOutliers(servers, "hung"), ejected = countOutliers(servers, "ejected");
    return hung > 0 ? [`${plural(hung, "server")} hung`, "bad"] : ejected > 0 && [`${plural(ejected, "server")} ejected`, "warn"];
}

// A node that serves a host gives a reason only for a hung or ejected server.
function announcedOutlierState({nodes}) {
    const states = nodes.filter(({state, reason}) => state === "serving" && reason)
        .map(({node, reason}) => [`${reason} on ${node}`, reason.endsWith("hung") ? "bad" : "warn"]);
    return worstFirst(states, state => state[1])[0];
}

// Only backends count their successes, so the share of failures is unknown if other hosts use the same backend.
function failureState({failures}, finished, isShared) {
    const failed = recentSum(failures), last = failures.map(failure => failure.last).sort().pop();
    const share = !isShared && finished > failed && `${count(Math.max(1, 100 * failed / finished))}\u00a0%`;
    return failed > 0 && [joined(failureSummary(failures), share,
        `${age(last)} ago`.replaceAll(" ", "\u00a0")), isShared && failed >= SHARED_FAILURES_BAD ? "bad" : failureTone({failed, finished})];
}

// Each host has `name`, `routes`, `backends` (names), `own` (the rows of those named after it), `nodes`, `failures`, `tone` and `detail`.
// `badCertificates` has the nodes on which its certificate has a problem.
export function ratedHosts(data) {
    const hosts = listHosts(data), certs = groupBy(data.certs.filter(cert => !cert.nodes), cert => cert.names);
    const stat = new Map(data.stat.backends.map(backend => [backend.pxname, backend]));
    const finished = new Map(data.responses.filter(row => row.server === null).map(row => [row.backend, row.finished]));
    const users = groupBy(hosts.values(), host => new Set(host.routes.flatMap(route => route.backends)));
    const problems = groupBy(hostProblems(data, hosts), problem => hostsOf(problem, hosts, data.cluster)), ofSites = siteBackends(data.routes);
    const inMaintenance = data.problems.problems.filter(({kind}) => kind === "host_maintenance");
    for (const failure of data.failures.failures) {
        const host = [...patternsOf(failure.host || ""), anyHost(failure.listener)].map(key => hosts.get(key)).find(Boolean);
        if (host && (isFault(failure) || failure.recent > 0 && failure.cause === "no_route" && host.unrouted.includes(failure.node)))
            host.failures.push(failure);
    }
    return [...hosts.values()].map(host => {
        const backends = [...new Set(host.routes.flatMap(route => route.backends))].filter(name => stat.has(name));
        const rows = backends.map(name => stat.get(name)), own = rows.filter(row => ofSites.has(row.pxname));
        const observed = [
            failureState(host, backends.reduce((sum, name) => sum + (finished.get(name) || 0), 0), backends.some(name => users.get(name).length > 1)),
            certificateState(host, certs), outlierState(rows) || announcedOutlierState(host), serverState(host, rows),
            capacityState(own)].filter(Boolean);
        const states = inMaintenance.some(({subject}) => includesHost(subject, host.key)) ? [["in maintenance", "plain"]]
            : [...problemState(host, problems.get(host) || [], observed), ...observed];
        const [[, tone]] = worstFirst(states, state => state[1]);
        return {...host, backends, own, tone,
            badCertificates: (problems.get(host) || []).filter(problem => problem.hosts)
                .flatMap(problem => certificateNodes(problem, data.cluster.node)),
            detail: joined(...states.filter(state => tone === "good" || state[1] !== "good").map(([text]) => text)),
            name: !host.key.startsWith("* ") ? host.key : host.routes[0].mode === "tcp" ? "all connections" : "any host"};
    });
}
